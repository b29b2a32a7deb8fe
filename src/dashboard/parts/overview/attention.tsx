/**
 * The "Needs attention" panel, which lists problems such as failed tasks, unresponsive workers and tasks that
 * no worker can run.
 */

import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { absentPoolsText, type Blocker, blockerText } from "../../../api/blockers.ts";
import type { Overview, ReplicaOverview } from "../../../api/overview.ts";
import { FAILED_MAX, RECENT_MS, readFailures } from "../../live/failures.ts";
import { injectFault } from "../../live/faults.ts";
import { failure, overview } from "../../live/overview.ts";
import { faultsRefused, permissions } from "../../live/permission.ts";
import { type QueryState, useQuery, useSlowQuery } from "../../live/query.ts";
import { client, session } from "../../live/session.ts";
import { ownBlockers } from "../../live/verdict.ts";
import { blockersAmong, detailOf, failureGroups, namesOf, shownGroups } from "../../model/attention.ts";
import { type ShownFinding, shownFindings } from "../../model/concerns.ts";
import { dayAndClock, plural, sentences } from "../../model/format.ts";
import { sum } from "../../model/history.ts";
import { problemOf } from "../../model/replica.ts";
import { PROVING, WAITING } from "../../model/tasks/phases.ts";
import { href } from "../../routes.ts";
import { Age, Loading, Panel } from "../basics.tsx";
import { PartlyHidden } from "../hidden.tsx";
import { Icon, type IconName } from "../icon.tsx";
import { Prose } from "../prose.tsx";

const GROUPS_MAX = 4;
/** How often we check that the listed tasks still exist. The overview's counters don't show deletions. */
const RECHECK_MS = 10_000;

function Item({
  icon,
  tone,
  at,
  detail,
  children,
}: {
  readonly icon: IconName;
  readonly tone: "failed" | "waiting";
  readonly at?: string | undefined;
  readonly detail?: ComponentChildren;
  readonly children: ComponentChildren;
}) {
  return (
    <li class={tone}>
      <Icon name={icon} />
      <span>
        {children}
        {detail !== undefined && <small>{detail}</small>}
      </span>
      {at !== undefined && (
        <span class="muted">
          <Age of={at} />
        </span>
      )}
    </li>
  );
}

function ReplicaProblem({ replica }: { readonly replica: ReplicaOverview }) {
  const isStopped = replica.problem === "replica-stopped" && session.value?.faults === true;
  const start = () => injectFault(replica.node_id, "start");
  return (
    <>
      {problemOf(replica)}{" "}
      {isStopped &&
        (!permissions.value.may("operator") ? (
          "An operator can start it."
        ) : faultsRefused.value !== undefined ? (
          `${faultsRefused.value}.`
        ) : (
          <button type="button" class="link" onClick={start}>
            Start it
          </button>
        ))}
    </>
  );
}

/**
 * Fetches a list, and refetches it only when the overview counters selected by `numbersOf` change.
 *
 * @param mayShrink Whether the value has entries that can disappear without changing those counters.
 */
function useListOf<Value>(
  key: string,
  numbersOf: (overview: Overview | undefined) => unknown,
  fetchValue: (signal: AbortSignal) => Promise<Value>,
  mayShrink: (value: Value) => boolean = () => false,
): QueryState<Value> {
  const numbers = (): string => JSON.stringify(numbersOf(overview.peek()));
  const seen = useRef({ numbers: "", at: 0 });
  const { answer } = useQuery(
    key,
    (signal) => {
      seen.current = { numbers: numbers(), at: Date.now() };
      return fetchValue(signal);
    },
    (value) =>
      seen.current.numbers === numbers() && !(mayShrink(value) && Date.now() - seen.current.at > RECHECK_MS),
  );
  return answer.value;
}

/** Shows a list's items, and whether it is loading or has failed to load, so that it isn't taken for empty. */
function Loaded({
  what,
  list: { error, stale },
  children,
}: {
  readonly what: string;
  readonly list: QueryState<unknown>;
  readonly children: ComponentChildren;
}) {
  return (
    <>
      {children}
      {error !== undefined && (
        <Item icon="warning" tone="waiting" detail={sentences([error.message])}>
          The {what} can't be loaded
        </Item>
      )}
      {error === undefined && stale && (
        <li class="loading">
          <Loading />
        </li>
      )}
    </>
  );
}

function Failures() {
  const list = useListOf(
    "recent failures",
    // The overview may omit task counts when tenants are isolated, so fall back on the log index.
    (seen) => seen?.tasks?.failed ?? seen?.applied_index,
    readFailures,
    ({ tasks }) => tasks.length > 0,
  );
  const failed = list.value;
  const items = shownGroups(failureGroups(failed?.tasks ?? []), GROUPS_MAX).map((group) => {
    const { reason, worker_id, circuit, count, last } = group;
    return (
      <Item
        key={`${reason ?? group.message} ${worker_id} ${circuit}`}
        icon="cross"
        tone="failed"
        at={last}
        detail={detailOf(group)}
      >
        <a
          href={href("tasks", undefined, { status: "failed", circuit, worker_id })}
          title={`Circuit ${circuit}`}
        >
          {failed?.whole ? "" : "At least "}
          {plural(count, `${circuit} task`)} failed
        </a>
        {namesOf(group)}
      </Item>
    );
  });
  return (
    <Loaded what="failed tasks" list={list}>
      {items}
    </Loaded>
  );
}

/**
 * Completes the sentence that is shown in place of an empty list. The list includes only tasks that are still
 * stored as failed, whereas the history also counts those that were deleted or retried.
 */
function PastFailures() {
  const { answer } = useSlowQuery("past failures", (signal) => {
    const from = new Date(Date.now() - RECENT_MS).toISOString();
    return client.peek().history({ step: "hour", from, consistency: "stale", signal, retry_for_ms: 0 });
  });
  const { circuits = [], times: [since] = [] } = answer.value.value ?? {};
  const failed = sum(circuits.flatMap((circuit) => circuit.failed));
  if (failed === 0 || since === undefined) return ".";
  return ` right now. ${plural(failed, "task has", "tasks have")} failed since ${dayAndClock(1_000 * since)}, counting any that were deleted or retried.`;
}

/**
 * Lists unfinished tasks with a failed attempt. A machine fault, such as running out of memory, doesn't fail
 * the task, but the operator still needs to know. For a token that can't see the totals, the same request also
 * finds what blocks its tasks.
 */
function OpenTasks() {
  const { seesAll } = permissions.value;
  const list = useListOf(
    `open tasks ${seesAll}`,
    (seen) => seen?.tasks ?? seen?.applied_index,
    (signal) => {
      const filter = { status: `${WAITING},${PROVING}`, limit: FAILED_MAX, consistency: "stale" } as const;
      return client.peek().tasks.list({ ...filter, ...(seesAll && { attempted: true }), signal });
    },
  );
  const { value: open, error, stale } = list;
  useEffect(() => {
    if (!seesAll) ownBlockers.value = error ? "failed" : stale ? "loading" : blockersAmong(open?.items ?? []);
    return () => {
      ownBlockers.value = "loading";
    };
  }, [list, seesAll]);
  // Leave out `worker_id`. On an unfinished task, it refers to the worker running the next attempt, not the
  // one that failed.
  const retried = (open?.items ?? []).flatMap(({ error, error_code, circuit }) =>
    error === undefined ? [] : [{ error, error_code, circuit }],
  );
  const items = shownGroups(failureGroups(retried), GROUPS_MAX).map((group) => {
    const { reason, circuit, count } = group;
    return (
      <Item key={`${reason} ${circuit}`} icon="warning" tone="waiting" detail={detailOf(group)}>
        <a href={href("tasks", undefined, { status: `${WAITING},${PROVING}`, circuit, attempted: "true" })}>
          {open?.next_cursor === undefined ? "" : "At least "}
          {plural(count, `${circuit} task needs`, `${circuit} tasks need`)} another attempt
        </a>
      </Item>
    );
  });
  return (
    <Loaded what="unfinished tasks" list={list}>
      {items}
    </Loaded>
  );
}

function UnresponsiveWorkers() {
  const list = useListOf(
    "silent workers",
    (seen) => seen?.workers,
    (signal) =>
      client.peek().workers.list({ state: "suspect", consistency: "stale", limit: GROUPS_MAX, signal }),
  );
  const items = list.value?.items.map(({ worker_id }) => (
    <Item
      key={worker_id}
      icon="warning"
      tone="waiting"
      detail="If it remains unresponsive, its tasks will be reassigned."
    >
      <a href={href("provers", worker_id)}>{worker_id}</a> is silent
    </Item>
  ));
  return (
    <Loaded what="silent workers" list={list}>
      {items}
    </Loaded>
  );
}

function BlockerItem(blocker: Blocker) {
  const { kind, circuit, repair } = blocker;
  const { text, detail: cause } = blockerText(blocker);
  if (kind === "paused")
    return (
      <Item icon="pause" tone="waiting" detail={cause}>
        <a href={href("circuits")}>{text}</a>
      </Item>
    );
  const detail = {
    "no-worker": (
      <>
        {cause}{" "}
        {permissions.value.seesAll && (
          <a href={href("provers")}>{absentPoolsText(blocker) ? "See the pools" : "Connect one"}</a>
        )}
      </>
    ),
    unmatched: `${cause} Each task's page says what it needs.`,
    repair: (
      <>
        <a href={href("provers", repair?.worker_id)}>{repair?.worker_id}</a>: {cause}
      </>
    ),
  }[kind];
  const filter = kind === "unmatched" ? { circuit, unmatched: "true" } : { status: WAITING, circuit };
  return (
    <Item icon="warning" tone={kind === "repair" ? "failed" : "waiting"} detail={detail}>
      <a href={href("tasks", undefined, filter)}>{text}</a>
    </Item>
  );
}

function FindingItem({ finding, seen }: { readonly finding: ShownFinding; readonly seen: Overview }) {
  const { code, urgent, subject, title, details, blocker } = finding;
  if (blocker !== undefined) return <BlockerItem {...blocker} />;
  const detail = details.length === 0 ? undefined : <Prose text={sentences(details)} />;
  const linked = (to: string, text: ComponentChildren = detail) => (
    <Item icon={urgent ? "cross" : "warning"} tone={urgent ? "failed" : "waiting"} detail={text}>
      <a href={to}>{title}</a>
    </Item>
  );
  switch (code) {
    case "replica-down": {
      const replica = seen.replicas.find(({ node_id }) => node_id === subject);
      return (
        <Item icon="cross" tone="failed" detail={replica && <ReplicaProblem replica={replica} />}>
          <a href={href("cluster")}>{title}</a>
          {replica?.address?.startsWith("http") && ` at ${replica.address}`}
        </Item>
      );
    }
    case "circuit-failing":
      return linked(href("tasks", undefined, { status: "failed", circuit: subject }));
    case "workers-broken":
    case "no-worker":
    case "tasks-unmatched":
    case "circuit-paused":
      return linked(href("tasks", undefined, { status: WAITING, circuit: subject }));
    case "worker-failing":
      return linked(href("provers", subject), "Its page shows the tasks and the last error.");
    case "pools-lost":
      return linked(href("provers", undefined, { state: "dead" }));
    case "no-quorum":
    case "no-leader":
    case "tasks-rejected":
    case "file-store-failing":
      return (
        <Item icon="cross" tone="failed" detail={detail}>
          {title}
        </Item>
      );
    default:
      return (
        <Item icon="warning" tone="waiting" detail={detail}>
          <Prose text={sentences([title])} />
        </Item>
      );
  }
}

export function Attention({ seen }: { readonly seen: Overview }) {
  const { tasks, workers, source } = seen;
  const { seesAll } = permissions.value;
  const own = ownBlockers.value;
  const groups = Map.groupBy(
    shownFindings(seen, typeof own === "string" ? [] : own),
    ({ code, subject }) => `${code} ${subject}`,
  );
  return (
    <Panel title="Needs attention" name="problems">
      <ul class="attention">
        {Array.from(groups, ([key, findings]) =>
          findings.map((finding, nth) => <FindingItem key={`${key} ${nth}`} finding={finding} seen={seen} />),
        ).flat()}
        {source !== undefined && tasks?.failed !== 0 && <Failures />}
        {source !== undefined && seen.backlog?.tasks !== 0 && <OpenTasks />}
        {seesAll && (workers?.suspect ?? 0) > 0 && <UnresponsiveWorkers />}
      </ul>
      <p class="nothing muted">
        {failure.value !== undefined ? (
          "Unknown until the server responds."
        ) : (
          <>Nothing{source !== undefined && tasks !== undefined ? <PastFailures /> : "."}</>
        )}
      </p>
      <PartlyHidden what="other tasks, the workers and the totals" />
    </Panel>
  );
}

/** The detail page for a task, with its timeline, public inputs and proof. */

import { useEffect } from "preact/hooks";
import { isRetired } from "../../api/circuit-text.ts";
import { reproduceArguments } from "../../api/reproduce.ts";
import { shownStatus } from "../../api/task-times.ts";
import type { AttemptView, TaskView as Task } from "../../api/tasks.ts";
import { allows, hasEnded, isLeased } from "../../state-machine/task-status.ts";
import { follow, systemEvent } from "../live/events.ts";
import { refresh } from "../live/overview.ts";
import { permissions } from "../live/permission.ts";
import { type Query, useEveryRefresh, useQuery } from "../live/query.ts";
import { client } from "../live/session.ts";
import { dayAndClock, duration } from "../model/format.ts";
import { endings } from "../model/tasks/phases.ts";
import { Age, Copy, Empty, Failure, Loading, Panel } from "../parts/basics.tsx";
import { CliCommand } from "../parts/command.tsx";
import { Icon } from "../parts/icon.tsx";
import { Labels } from "../parts/labels.tsx";
import { Status } from "../parts/status.tsx";
import { Tags } from "../parts/tags.tsx";
import { TaskActions } from "../parts/task/actions.tsx";
import { adviceFor } from "../parts/task/advice.tsx";
import { Files } from "../parts/task/files.tsx";
import { Pipeline, usePipeline } from "../parts/task/pipeline.tsx";
import { ProofCheck } from "../parts/task/proof-check.tsx";
import { Statement } from "../parts/task/statement.tsx";
import { TaskTimeline } from "../parts/task/timeline.tsx";
import { Waiting } from "../parts/task/waiting.tsx";
import { backTo, type DetailProps, href } from "../routes.ts";

interface Found {
  readonly task: Task;
  readonly attempts: readonly AttemptView[];
}

/** Returns a fingerprint that changes whenever the task's attempts change. */
function stageOf({ status, attempt, attempts_spent, losses, prefetched, proving_at }: Task): string {
  return [status, attempt, attempts_spent, losses, prefetched, proving_at].join();
}

/** Fetches a task, and refetches its attempts only if they may have changed since `before`. */
async function read(id: string, before: Found | undefined, signal: AbortSignal): Promise<Found> {
  const options = { consistency: "stale", signal, retry_for_ms: 0 } as const;
  const { tasks } = client.peek();
  const task = await tasks.get(id, options);
  if (task.attempt === undefined) return { task, attempts: [] };
  if (before !== undefined && stageOf(before.task) === stageOf(task))
    return { task, attempts: before.attempts };
  return { task, attempts: (await tasks.attempts(id, options)).items };
}

/** Subscribes to events while the task is unfinished, so that the page updates as soon as it changes. */
function useFollowing(id: string, query: Query<Found>): void {
  const { answer, reload } = query;
  useEveryRefresh(query, ({ task }) => isLeased(task.status));
  const { value } = answer.value;
  const open = value === undefined || !hasEnded(value.task.status);
  useEffect(() => {
    if (!open) return;
    return follow((event) => {
      if (systemEvent(event)?.body.task_id !== id) return;
      void reload();
      void refresh();
    });
  }, [open]);
}

function Header({
  task,
  retired,
  isFinal,
  changed,
}: {
  readonly task: Task;
  readonly retired: boolean;
  readonly isFinal: boolean;
  readonly changed: () => Promise<void>;
}) {
  const { task_id, status, circuit, created_at, completed_at, priority, tags = [] } = task;
  const tookMs = completed_at === undefined ? undefined : Date.parse(completed_at) - Date.parse(created_at);
  return (
    <header class="task-header">
      <div>
        <h1>
          {task.name !== undefined && (
            <>
              <bdi>{task.name}</bdi>{" "}
            </>
          )}
          <code>{task_id}</code> <Copy text={task_id} what="the task ID" />
        </h1>
        <p>
          <Status of={shownStatus(task)} />
          {task.verified === false && status === "completed" && <strong>not verified</strong>}
          {task.verified === true && status === "completed" && <span>verified</span>}
          {task.sealed_to !== undefined && <span title={`to ${task.sealed_to}`}>sealed</span>}
          {tookMs !== undefined && <span>after {duration(tookMs)}</span>}
          <a href={href("circuits", circuit)}>{circuit}</a>
          {retired && <span class="muted">circuit retired</span>}
          {task.owner !== undefined && <span>owner {task.owner}</span>}
          {task.other_owner && <span>another token's task</span>}
          {priority !== 0 && <span>priority {priority}</span>}
          {task.deadline !== undefined && <span>deadline {dayAndClock(Date.parse(task.deadline))}</span>}
          {task.requires !== undefined && (
            <span>
              requires <Labels of={task.requires} />
            </span>
          )}
          <Tags of={tags} />
          <span class="muted">
            created <Age of={created_at} />
          </span>
          {status === "completed" && task.input_retention === "until-proved" && (
            <span class="muted">input erased</span>
          )}
        </p>
      </div>
      <TaskActions task={task} isFinal={isFinal} changed={changed} />
    </header>
  );
}

function Loaded({ found: { task, attempts }, changed }: { found: Found; changed: () => Promise<void> }) {
  const { answer } = useQuery(
    `circuit/${task.circuit}`,
    (signal) => client.peek().circuits.get(task.circuit, { consistency: "stale", signal }),
    () => true,
  );
  const circuit = answer.value.value;
  const { value: pipeline, error } = usePipeline(task);
  // A completed task isn't fetched again, but its pipeline is, which shows when the task has been deleted.
  const isDeleted = error?.code === "task-not-found";
  useEffect(() => void (isDeleted && changed()), [isDeleted]);
  const advice = adviceFor(task, circuit, pipeline);
  const reproduce = permissions.value.may("operator") ? reproduceArguments(task, circuit) : undefined;
  return (
    <>
      <Header
        task={task}
        retired={isRetired(circuit)}
        isFinal={isRetired(circuit) || advice?.isFinal === true}
        changed={changed}
      />
      {!hasEnded(task.status) && <Waiting task={task} />}
      {hasEnded(task.status) && task.status !== "completed" && task.error !== undefined && (
        <p class={`note ${endings[task.status].tone}`}>
          {/* A cancellation has no error of its own. */}
          <strong>{task.status === "cancelled" ? "Last error:" : "Reason:"}</strong>{" "}
          <span class="error-text">{task.error}</span>
        </p>
      )}
      {advice !== undefined && <div class="note muted">{advice.content}</div>}
      {reproduce !== undefined && (
        <Panel title="Reproduce the failure">
          <p class="muted">Run the task on your own machine to see its input and the prover's output.</p>
          <CliCommand words={reproduce} />
        </Panel>
      )}
      <Pipeline task={task} found={pipeline} />
      <Panel title="Timeline">
        <TaskTimeline task={task} attempts={attempts} />
      </Panel>
      <Files task={task} />
      {task.verified === false ? (
        <p class="note muted">
          Troika stores the result of this task as its prover delivers it, and does not verify it.
        </p>
      ) : (
        <>
          <Statement task={task} circuit={circuit} />
          {task.proof !== undefined && circuit !== undefined && <ProofCheck task={task} circuit={circuit} />}
        </>
      )}
    </>
  );
}

export function TaskView({ id }: DetailProps) {
  const query: Query<Found> = useQuery(
    `task/${id}`,
    (signal) => read(id, query.answer.peek().value, signal),
    ({ task }) => hasEnded(task.status) && !allows(task.status, "retry"),
  );
  useFollowing(id, query);
  const { value, error } = query.answer.value;
  const { whyHidden } = permissions.value;
  return (
    <div class="task">
      <a class="back" href={backTo("tasks")}>
        <Icon name="back" /> Tasks
      </a>
      {error?.code === "task-not-found" && whyHidden !== undefined ? (
        <Empty title="This token can't see the task">
          {whyHidden}, so the task is either hidden or no longer stored.
        </Empty>
      ) : (
        error !== undefined && <Failure error={error} retry={query.reload} />
      )}
      {value === undefined && error === undefined && <Loading />}
      {value !== undefined && error?.status !== 404 && <Loaded found={value} changed={query.reload} />}
    </div>
  );
}

/**
 * The overview page, which summarizes cluster health, waiting and running tasks, and anything that needs
 * attention.
 */

import type { Overview } from "../../api/overview.ts";
import { isIdle, overview } from "../live/overview.ts";
import { permissions } from "../live/permission.ts";
import { verdict } from "../live/verdict.ts";
import { wake } from "../live/waking.ts";
import { plural, shortCount } from "../model/format.ts";
import { sum } from "../model/history.ts";
import { countIn, PROVING, WAITING } from "../model/tasks/phases.ts";
import type { Mood } from "../model/verdict.ts";
import { Button, Panel } from "../parts/basics.tsx";
import { DrillButton, DrillResult } from "../parts/cluster/drill.tsx";
import { LastBackup } from "../parts/cluster/last-backup.tsx";
import { Icon, type IconName } from "../parts/icon.tsx";
import { Attention } from "../parts/overview/attention.tsx";
import { HistoryPanel } from "../parts/overview/history.tsx";
import { BeingProved } from "../parts/overview/proving.tsx";
import { TryIt } from "../parts/overview/try-it.tsx";
import { ReplicaList, Ring } from "../parts/ring.tsx";
import { href } from "../routes.ts";

const icons: Readonly<Record<Mood, IconName>> = {
  good: "check",
  busy: "clock",
  idle: "moon",
  warning: "warning",
  bad: "cross",
};

function Headline() {
  const { mood, headline, detail, also } = verdict.value;
  return (
    <div class={`verdict ${mood}`} aria-live="polite">
      <Icon name={icons[mood]} size={28} />
      <div>
        <h1>{headline}</h1>
        <p>{detail}</p>
        {also && <h2>{also.headline}</h2>}
        {also && <p>{also.detail}</p>}
      </div>
      {isIdle.value && mood === "idle" && <Button onClick={wake}>Wake it</Button>}
    </div>
  );
}

function Figure({
  title,
  value,
  of,
  to,
  tone,
}: {
  readonly title: string;
  readonly value: number;
  readonly of?: string | undefined;
  readonly to: string;
  readonly tone: string;
}) {
  return (
    <a class={`figure ${value > 0 ? tone : ""}`} href={to}>
      <span>{title}</span>
      <strong>{shortCount(value)}</strong>
      <small>{of}</small>
    </a>
  );
}

/** Returns the note below the number of active pools. */
function proversNote({ workers, fleet, failing_workers = [] }: Overview): string {
  const notes = [
    fleet?.draining_pools && `${fleet.draining_pools} draining`,
    fleet?.lost_pools && `${fleet.lost_pools} lost`,
    workers?.suspect && `${plural(workers.suspect, "worker")} silent`,
    failing_workers.length && `${plural(failing_workers.length, "worker")} failing`,
  ];
  return ["active", ...notes].filter(Boolean).join(", ");
}

/** Returns the note below the number of waiting tasks. */
function waitingNote({ tasks, circuits = {} }: Overview): string {
  const waiting = countIn("waiting", tasks);
  const paused = sum(Object.values(circuits).map((load) => (load.paused ? load.waiting : 0)));
  const [number, word] = paused > 0 ? [paused, "paused"] : [tasks?.scheduled ?? 0, "scheduled"];
  return number === 0
    ? "for a worker"
    : `${number === waiting ? "all" : `${shortCount(number)} of them`} ${word}`;
}

/**
 * Counts leased tasks and busy slots. They can differ, because a prefetched task is leased but doesn't occupy
 * a slot.
 */
function slotsOf({ tasks, fleet }: Overview): { readonly leased: number; readonly busy: number } {
  const leased = countIn("leased", tasks);
  return { leased, busy: Math.min(leased, fleet?.busy ?? leased) };
}

function Figures(seen: Overview) {
  const { tasks, fleet, workers } = seen;
  if (tasks === undefined) return null;
  const list = (status: string) => href("tasks", undefined, { status });
  const waiting = countIn("waiting", tasks);
  const { leased, busy } = slotsOf(seen);
  const { slots = 0, pools = workers?.active ?? 0, draining_pools = 0 } = fleet ?? {};
  const others = leased > busy ? `, and ${shortCount(leased - busy)} more assigned` : "";
  return (
    <div class="figures">
      <Figure title="Waiting" value={waiting} of={waitingNote(seen)} to={list(WAITING)} tone="waiting" />
      <Figure
        title="Proving"
        value={busy}
        of={fleet && (slots > 0 ? `of ${plural(slots, "slot")}${others}` : "no slots")}
        to={list(PROVING)}
        tone="running"
      />
      <Figure
        title="Completed"
        value={tasks.completed ?? 0}
        of="in total"
        to={list("completed")}
        tone="done"
      />
      <Figure
        title="Failed"
        value={tasks.failed ?? 0}
        of={`in total${tasks.expired ? `, and ${shortCount(tasks.expired)} expired` : ""}`}
        to={list("failed")}
        tone="failed"
      />
      <Figure
        title="Pools"
        value={pools - draining_pools}
        of={proversNote(seen)}
        to={href("provers")}
        tone=""
      />
    </div>
  );
}

/** Whether the cluster is known to have tasks. A token that sees only some of them receives no counts. */
function hasTasks({ tasks }: Overview): boolean {
  return Object.values(tasks ?? {}).some((number) => number > 0);
}

export function OverviewView() {
  const seen = overview.value;
  return (
    <div class="overview">
      <Headline />
      {seen !== undefined && (
        <>
          <Figures {...seen} />
          <DrillResult />
          {seen.tasks === undefined ? (
            <Attention seen={seen} />
          ) : hasTasks(seen) ? (
            <>
              <Attention seen={seen} />
              <BeingProved
                {...slotsOf(seen)}
                workers={(seen.workers?.total ?? 0) - (seen.workers?.dead ?? 0)}
              />
            </>
          ) : (
            <>
              <Attention seen={seen} />
              <TryIt provers={seen.workers?.active ?? 0} />
            </>
          )}
          <Panel title="Replicas" name="of-replicas" aside={<a href={href("cluster")}>Details</a>}>
            <ReplicaList overview={seen} />
            <Ring overview={seen} />
            <DrillButton />
            {permissions.value.seesAll && <LastBackup at={seen.last_backup_at} />}
          </Panel>
          {hasTasks(seen) && <HistoryPanel />}
        </>
      )}
    </div>
  );
}

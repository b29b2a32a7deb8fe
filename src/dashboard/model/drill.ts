/**
 * The results of a failover drill, which stops the leader or transfers leadership. Times are in milliseconds
 * since the drill started.
 */
import { duration, plural } from "./format.ts";

export interface Drill {
  readonly kind: "stop" | "transfer";
  /** The leader before the drill. */
  readonly leader: string;
  readonly next?: { readonly leader: string; readonly term: number; readonly at_ms: number };
  /** When writes resumed. It happened between `at_ms - resolution_ms` and `at_ms`. */
  readonly writable?: { readonly at_ms: number; readonly resolution_ms: number };
  /** The tasks that were leased when the drill started. */
  readonly proving: ReadonlySet<string>;
  /** The tasks in `proving` whose proofs the new leader has accepted. */
  readonly accepted: ReadonlySet<string>;
  readonly failure?: string;
  /** Set once the stopped replica has been restarted from this page. */
  readonly restarted?: true;
}

export interface DrillStep {
  readonly at_ms: number;
  readonly text: string;
}

export function drillSteps({ kind, leader, next, writable }: Drill): readonly DrillStep[] {
  const steps = [
    { at_ms: 0, text: kind === "stop" ? `${leader} is stopped` : `${leader} transfers leadership` },
    ...(next === undefined
      ? []
      : [{ at_ms: next.at_ms, text: `${next.leader} is the leader, term ${next.term}` }]),
    ...(writable === undefined
      ? []
      : [
          {
            at_ms: writable.at_ms,
            text: `Writes resumed (± ${duration(writable.resolution_ms)})`,
          },
        ]),
  ];
  return steps.sort((one, other) => one.at_ms - other.at_ms);
}

/** Summarizes what happened to the in-progress proofs, or returns undefined if there were none. */
export function provingSummary({ proving, accepted }: Drill): string | undefined {
  if (proving.size === 0) return undefined;
  const arrived = [...proving].filter((taskId) => accepted.has(taskId)).length;
  const were = `${plural(proving.size, "proof was", "proofs were")} in progress.`;
  if (arrived < proving.size) return `${were} The new leader has accepted ${arrived} so far.`;
  return `${were} The new leader has accepted ${["it", "both"][arrived - 1] ?? `all ${arrived}`}.`;
}

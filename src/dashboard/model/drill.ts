/** What was observed after the leader was stopped, or handed its leadership over. Times are in ms after the click. */
import { duration, plural } from "./format.ts";

export interface Drill {
  readonly kind: "stop" | "transfer";
  /** The replica that led before. */
  readonly leader: string;
  readonly next?: { readonly leader: string; readonly term: number; readonly at_ms: number };
  /** A write could be committed at `at_ms`, and not yet at `at_ms - resolution_ms`. */
  readonly writable?: { readonly at_ms: number; readonly resolution_ms: number };
  /** Tasks that workers had at that time. */
  readonly proving: ReadonlySet<string>;
  /** The tasks of `proving` whose proofs the new leader has accepted. */
  readonly accepted: ReadonlySet<string>;
  readonly failure?: string;
  /** The stopped replica was started again from this page. */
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

/** Returns undefined if nothing was being proved. */
export function provingSentence({ proving, accepted }: Drill): string | undefined {
  if (proving.size === 0) return undefined;
  const arrived = [...proving].filter((task_id) => accepted.has(task_id)).length;
  const were = `${plural(proving.size, "proof was", "proofs were")} in progress.`;
  if (arrived < proving.size) return `${were} The new leader has accepted ${arrived} so far.`;
  return `${were} The new leader has accepted ${["it", "both"][arrived - 1] ?? `all ${arrived}`}.`;
}

/** Finds what is preventing tasks from being proved, for the CLI and the dashboard. */
import type { Finding, FindingCode } from "./findings/finding.ts";
import type { CircuitOverview, OverviewFacts } from "./overview.ts";
import { plural } from "./quantities.ts";

type PoolCount = "unable_pools" | "draining_pools" | "lost_pools";

export interface Blocker extends Pick<CircuitOverview, "repair" | PoolCount> {
  /**
   * Why the tasks are blocked:
   * - `paused`: an operator has paused the circuit.
   * - `no-worker`: no available worker supports the circuit.
   * - `unmatched`: no worker meets the tasks' requirements.
   * - `repair`: all of the circuit's workers appear to be broken.
   */
  readonly kind: "paused" | "no-worker" | "unmatched" | "repair";
  readonly circuit: string;
  readonly tasks: number;
}

export const BLOCKER_CODES: Readonly<Record<Blocker["kind"], FindingCode>> = {
  paused: "circuit-paused",
  "no-worker": "no-worker",
  unmatched: "tasks-unmatched",
  repair: "workers-broken",
};

/**
 * Returns the blockers, starting with the one that affects the most tasks. Scheduled tasks aren't blocked,
 * because they don't need a worker yet.
 */
export function blockersOf({ circuits = {}, tasks: counts }: OverviewFacts): readonly Blocker[] {
  return Object.entries(circuits)
    .flatMap(([circuit, load]): Blocker[] => {
      const { waiting, delayed = 0, leased, unmatched = 0, slots, paused, repair } = load;
      const due = counts?.pending === 0 ? 0 : waiting - delayed;
      const pools = { draining_pools: load.draining_pools, lost_pools: load.lost_pools };
      if (paused) return [{ kind: "paused", circuit, tasks: waiting }];
      if (slots === 0)
        return [{ kind: "no-worker", circuit, tasks: due, unable_pools: load.unable_pools, ...pools }];
      return [
        { kind: "repair", circuit, tasks: repair ? waiting + leased - unmatched : 0, repair },
        { kind: "unmatched", circuit, tasks: Math.min(unmatched, due), ...pools },
      ];
    })
    .filter(({ tasks }) => tasks > 0)
    .sort((one, other) => other.tasks - one.tasks);
}

/** Describes the pools that take no tasks, as in "2 pools are draining and 1 pool was lost", if there are any. */
export function absentPoolsText({
  unable_pools,
  draining_pools,
  lost_pools,
}: Pick<Blocker, PoolCount>): string | undefined {
  const parts = [
    unable_pools && plural(unable_pools, "pool reports a problem", "pools report a problem"),
    draining_pools && plural(draining_pools, "pool is draining", "pools are draining"),
    lost_pools && plural(lost_pools, "pool was lost", "pools were lost"),
  ];
  return parts.filter(Boolean).join(" and ") || undefined;
}

/** Says how many tasks are blocked, and why. */
export function blockerText(blocker: Blocker): { readonly text: string; readonly detail: string } {
  const { kind, circuit, tasks, repair } = blocker;
  const wait = plural(tasks, `${circuit} task is waiting`, `${circuit} tasks are waiting`);
  const absent = absentPoolsText(blocker);
  switch (kind) {
    case "paused":
      return {
        text: `${circuit} is paused`,
        detail: `${plural(tasks, "task is waiting", "tasks are waiting")}.`,
      };
    case "no-worker":
      return {
        text: wait,
        detail: `No available worker supports this circuit${absent ? `: ${absent}` : ""}.`,
      };
    case "unmatched":
      return {
        text: `${plural(tasks, `${circuit} task matches`, `${circuit} tasks match`)} no worker`,
        detail: `No worker has the labels, capabilities or sealing key that they need${absent ? `, and ${absent}` : ""}.`,
      };
    case "repair":
      return { text: `${wait} for a repair`, detail: repair?.error ?? "Its recent attempts failed." };
  }
}

/** Returns the blockers, and then the circuits that are paused although no task is waiting. */
export function blockersAndPauses(overview: OverviewFacts): readonly Blocker[] {
  const idle = Object.entries(overview.circuits ?? {}).filter(
    ([, load]) => load.paused && load.waiting === 0,
  );
  return [
    ...blockersOf(overview),
    ...idle.map(([circuit]): Blocker => ({ kind: "paused", circuit, tasks: 0 })),
  ];
}

/** Returns the blocker that a finding reports, if any, so that a view can add links or commands. */
export function blockerOf({ code, subject }: Finding, overview: OverviewFacts): Blocker | undefined {
  return blockersAndPauses(overview).find(
    ({ kind, circuit }) => BLOCKER_CODES[kind] === code && circuit === subject,
  );
}

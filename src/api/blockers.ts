/** Finds what is preventing tasks from being proved, for the CLI and the dashboard. */
import type { CircuitOverview, Overview } from "./overview.ts";
import { plural } from "./quantities.ts";

export interface Blocker {
  /**
   * Why the tasks are blocked:
   * - `no-worker`: no worker supports the circuit.
   * - `unmatched`: no worker meets the tasks' requirements.
   * - `repair`: all of the circuit's workers appear to be broken.
   */
  readonly kind: "no-worker" | "unmatched" | "repair";
  readonly circuit: string;
  readonly tasks: number;
  readonly repair?: CircuitOverview["repair"];
}

/**
 * Returns the blockers, starting with the one that affects the most tasks. Scheduled tasks and paused
 * circuits aren't blocked, because they don't need a worker yet.
 */
export function blockersOf({ circuits = {}, tasks: counts }: Overview): readonly Blocker[] {
  return Object.entries(circuits)
    .flatMap(
      ([circuit, { waiting, delayed = 0, leased, unmatched = 0, slots, paused, repair }]): Blocker[] => {
        if (paused) return [];
        // Clusters before 0.14.0 don't count delayed tasks by circuit.
        const due = counts?.pending === 0 ? 0 : waiting - delayed;
        if (slots === 0) return [{ kind: "no-worker", circuit, tasks: due }];
        return [
          { kind: "repair", circuit, tasks: repair ? waiting + leased - unmatched : 0, repair },
          { kind: "unmatched", circuit, tasks: Math.min(unmatched, due) },
        ];
      },
    )
    .filter(({ tasks }) => tasks > 0)
    .sort((one, other) => other.tasks - one.tasks);
}

/** Says how many tasks are blocked, and why. */
export function blockerText({ kind, circuit, tasks, repair }: Blocker): {
  readonly text: string;
  readonly detail: string;
} {
  const wait = plural(tasks, `${circuit} task is waiting`, `${circuit} tasks are waiting`);
  switch (kind) {
    case "no-worker":
      return { text: wait, detail: "No available worker supports this circuit." };
    case "unmatched":
      return {
        text: `${plural(tasks, `${circuit} task matches`, `${circuit} tasks match`)} no worker`,
        detail: "No worker has the required labels or capabilities.",
      };
    case "repair":
      return { text: `${wait} for a repair`, detail: repair?.error ?? "Its recent attempts failed." };
  }
}

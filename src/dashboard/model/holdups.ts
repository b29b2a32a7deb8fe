/** What keeps tasks from being proved, for the headline and for the list of what needs attention. */
import type { CircuitOverview, Overview } from "../../api/overview.ts";

export interface Holdup {
  /** `no-worker`: none supports the circuit. `unmatched`: none has what the tasks require. `repair`: all seem broken. */
  readonly kind: "no-worker" | "unmatched" | "repair";
  readonly circuit: string;
  readonly tasks: number;
  readonly repair?: CircuitOverview["repair"];
}

/** The one that holds up the most tasks comes first. Scheduled tasks and paused circuits need no worker yet. */
export function holdupsOf({ circuits = {}, tasks: counts }: Overview): readonly Holdup[] {
  const are_due = counts?.pending !== 0;
  return Object.entries(circuits)
    .flatMap(([circuit, { waiting, leased, unmatched = 0, slots, paused, repair }]): Holdup[] => {
      if (paused) return [];
      if (slots === 0) return are_due ? [{ kind: "no-worker", circuit, tasks: waiting }] : [];
      return [
        { kind: "repair", circuit, tasks: repair ? waiting + leased - unmatched : 0, repair },
        { kind: "unmatched", circuit, tasks: are_due ? unmatched : 0 },
      ];
    })
    .filter(({ tasks }) => tasks > 0)
    .sort((one, other) => other.tasks - one.tasks);
}

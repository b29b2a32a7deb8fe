/**
 * The platform's alarm, which wakes an idle group when tasks fall due or leases expire. It also comes after all replicas have
 * restarted. Setting it writes a row, so it is not set for every lease. It also starts a new invocation for a leader that gets no
 * requests (`timer.ts`).
 */
import type { StateMachine } from "../../state-machine/index.ts";

export interface WakeAlarmOptions {
  /** Replaces the platform's alarm by one at this instant, or deletes it if undefined. */
  readonly setAlarm: (at: number | undefined) => void;
  readonly lease_ms: number;
}

function nextDueOf({ nextAdvance, files }: StateMachine): number | undefined {
  const instants = [nextAdvance, files.nextDue].filter((instant) => instant !== undefined);
  return instants.length === 0 ? undefined : Math.min(...instants);
}

export class WakeAlarm {
  readonly #options: WakeAlarmOptions;
  /** When the alarm is due, as far as this instance knows. */
  #at: number | undefined;

  constructor(options: WakeAlarmOptions) {
    this.#options = options;
  }

  /**
   * The alarm has come. Whether the group has to wake.
   *
   * @param hasUnapplied there are log entries that may be committed and grant a lease
   */
  fired(stateMachine: StateMachine, now: number, hasUnapplied: boolean): boolean {
    this.#at = undefined;
    const due = nextDueOf(stateMachine) ?? Number.POSITIVE_INFINITY;
    return hasUnapplied || stateMachine.counts.capacity.used > 0 || due <= now;
  }

  /** Comes at once, and then as before. */
  setNow(now: number): void {
    this.#at = now;
    this.#options.setAlarm(now);
  }

  /** Leases must expire even if all replicas restart at once and no request arrives. */
  setForLeases({ counts }: StateMachine, now: number): void {
    const { lease_ms, setAlarm } = this.#options;
    if (counts.capacity.used === 0) return;
    if (this.#at !== undefined && (this.#at <= now || now < this.#at - 2 * lease_ms)) return;
    this.#at = now + 4 * lease_ms;
    setAlarm(this.#at);
  }

  /** The group is idle from now on. */
  setForTasks(stateMachine: StateMachine): void {
    const due = nextDueOf(stateMachine);
    if (due === undefined && this.#at === undefined) return;
    this.#at = due;
    this.#options.setAlarm(due);
  }
}

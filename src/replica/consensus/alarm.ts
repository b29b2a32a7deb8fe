/**
 * The platform's alarm, which wakes an idle group when tasks fall due, leases expire or data has to go.
 * It also comes after all replicas have
 * restarted. Setting it writes a row, so it is not set for every lease. It also starts a new invocation for a leader that gets no
 * requests (`timer.ts`).
 */
import type { Configuration } from "../../config/configuration.ts";
import type { StateMachine } from "../../state-machine/index.ts";

/** A job that the leader has left overdue sets the alarm this far ahead, so that the alarm does not fire in a loop. */
const OVERDUE_AGAIN_MS = 1_000;

export interface WakeAlarmOptions extends Pick<Configuration, "lease_ms" | "log_tail_ms"> {
  /** When the first of the leader's timed jobs is due. */
  readonly nextJobAt: (stateMachine: StateMachine) => number | undefined;
  /** Replaces the platform's alarm by one at this instant, or deletes it if undefined. */
  readonly setAlarm: (at: number | undefined) => void;
}

export class WakeAlarm {
  readonly #options: WakeAlarmOptions;
  /** When the alarm is due, as far as this instance knows. */
  #at: number | undefined;

  constructor(options: WakeAlarmOptions) {
    this.#options = options;
  }

  /**
   * Called when the alarm fires. Returns whether the group has to wake.
   *
   * @param hasUnapplied there are log entries that may be committed and grant a lease
   */
  fired(stateMachine: StateMachine, now: number, hasUnapplied: boolean): boolean {
    this.#at = undefined;
    const due = this.#options.nextJobAt(stateMachine) ?? Number.POSITIVE_INFINITY;
    const wakes = hasUnapplied || stateMachine.counts.capacity.used > 0 || due <= now;
    if (!wakes) this.setForTasks(stateMachine, now);
    return wakes;
  }

  /** Copies of erased inputs must go even if all replicas restart before the group is idle. */
  setForPurge({ erasures: { since }, counts }: StateMachine, now: number): void {
    // The alarm for leases wakes the group as well.
    if (since === undefined || counts.capacity.used > 0) return;
    const due = since + this.#options.log_tail_ms;
    if (due <= now || (this.#at !== undefined && this.#at <= due)) return;
    this.#at = due;
    this.#options.setAlarm(due);
  }

  /** Makes the alarm fire at once. {@link fired} then decides about the next one as usual. */
  setNow(now: number): void {
    this.#at = now;
    this.#options.setAlarm(now);
  }

  /** Leases must expire even if all replicas restart at once and no request arrives. */
  setForLeases({ counts }: StateMachine, now: number): void {
    const { lease_ms, setAlarm } = this.#options;
    if (counts.capacity.used === 0) return;
    const left_ms = (this.#at ?? Number.POSITIVE_INFINITY) - now;
    if (left_ms <= 0 || (left_ms > 2 * lease_ms && left_ms <= 4 * lease_ms)) return;
    this.#at = now + 4 * lease_ms;
    setAlarm(this.#at);
  }

  /**
   * Sets a follower's alarm when the group becomes idle on hosts, because the leader's alarm is late if its clock is set back.
   * A job that is overdue by this replica's clock is left to the others, because that clock may be the wrong one.
   */
  setAsReserve(stateMachine: StateMachine, now: number): void {
    if ((this.#options.nextJobAt(stateMachine) ?? now) > now) this.setForTasks(stateMachine, now);
  }

  /** Sets the alarm for the next timed job. It is called when the replica's timer stops. */
  setForTasks(stateMachine: StateMachine, now: number): void {
    const next = this.#options.nextJobAt(stateMachine);
    const due = next !== undefined && next <= now ? now + OVERDUE_AGAIN_MS : next;
    if (due === this.#at) return;
    this.#at = due;
    this.#options.setAlarm(due);
  }
}

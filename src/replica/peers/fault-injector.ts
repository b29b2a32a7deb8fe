/** Delays and drops messages to and from this replica's peers, for an operator's failure drills. */
import { sleep } from "../../runtime/timers.ts";
import type { FaultState } from "../storage/store.ts";

export class FaultInjector {
  readonly #fault: () => FaultState;

  constructor(fault: () => FaultState) {
    this.#fault = fault;
  }

  get isolated(): boolean {
    return this.#fault().isolated;
  }

  /**
   * Whether messages must go through {@link passes}. Callers skip it otherwise, to avoid even the cost of an
   * `await`.
   */
  get degraded(): boolean {
    const { delay_ms, drop_rate } = this.#fault();
    return delay_ms > 0 || drop_rate > 0;
  }

  /**
   * Simulates the one-way delivery of a message. Resolves to true after the configured delay, or to false if
   * the message is dropped.
   */
  async passes(): Promise<boolean> {
    const { delay_ms, drop_rate } = this.#fault();
    if (Math.random() < drop_rate) return false;
    if (delay_ms > 0) await sleep(delay_ms);
    return !this.isolated;
  }
}

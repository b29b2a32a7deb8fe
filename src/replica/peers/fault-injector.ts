/** Delays and drops messages between this replica and its peers, in both directions, as an operator asked for a test. */
import { sleep } from "../../protocol/sleep.ts";
import type { FaultState } from "../storage/store.ts";

export class FaultInjector {
  readonly #fault: () => FaultState;

  constructor(fault: () => FaultState) {
    this.#fault = fault;
  }

  get isolated(): boolean {
    return this.#fault().isolated;
  }

  /** Whether {@link passes} must be called. Without a fault it is skipped, so that no message waits even for a promise. */
  get degraded(): boolean {
    const { delay_ms, drop_rate } = this.#fault();
    return delay_ms > 0 || drop_rate > 0;
  }

  /** Carries one message in one direction. Resolves when it arrives, or with false if it is lost. */
  async passes(): Promise<boolean> {
    const { delay_ms, drop_rate } = this.#fault();
    if (Math.random() < drop_rate) return false;
    if (delay_ms > 0) await sleep(delay_ms);
    return !this.isolated;
  }
}

/**
 * A request's proof that it is still alive, which all of the router's semaphores rely on. When a client
 * disconnects, the runtime drops its request, along with its timers and its `finally` blocks. So a request may
 * never release what it holds, and others take that over once its permit has expired.
 */
import { startInterval } from "../../runtime/timers.ts";

const RENEW_MS = 1_000;

/** Returns the time between two readings of a clock that can jump in either direction. */
export function elapsed(since: number, now: number): number {
  return Math.abs(now - since);
}

export class Permit {
  #renewedAt = Date.now();
  #stopRenewing: (() => void) | undefined;

  /** Returns how long ago the permit was last renewed. */
  idleMs(now: number): number {
    return elapsed(this.#renewedAt, now);
  }

  renew(): void {
    this.#renewedAt = Date.now();
  }

  /** Renews the permit until {@link end}, or until the runtime drops the request. */
  keepRenewing(onRenewed?: () => void): void {
    this.#stopRenewing ??= startInterval(RENEW_MS, () => {
      this.renew();
      onRenewed?.();
    });
  }

  end(): void {
    this.#stopRenewing?.();
    this.#stopRenewing = undefined;
  }
}

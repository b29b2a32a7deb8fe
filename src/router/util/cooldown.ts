/** Pauses between indivisible computations, so that replicas on the same thread can exchange heartbeats. */
import { yieldToEventLoop } from "../../protocol/event-loop.ts";
import { sleep } from "../../runtime/timers.ts";

export class Cooldown {
  /**
   * When the last computation ended. Cloudflare's clock stands still while it runs, so this is undefined until
   * a later event reads the clock.
   */
  #endedAt: number | undefined = 0;

  /** Runs `compute` at least `pauseMs` after the previous one, and returns once the clock has caught up. */
  async run<Result>(pauseMs: number, compute: () => Result): Promise<Result> {
    while (this.#pausedMs() < pauseMs) await sleep(pauseMs - this.#pausedMs());
    try {
      return compute();
    } finally {
      this.#endedAt = undefined;
      await yieldToEventLoop();
      this.#endedAt ??= Date.now();
    }
  }

  #pausedMs(): number {
    this.#endedAt ??= Date.now();
    return Math.abs(Date.now() - this.#endedAt);
  }
}

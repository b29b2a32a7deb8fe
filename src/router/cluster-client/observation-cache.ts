/**
 * Lets the requests of one isolate share observations, which are the replicas' answers about their own state. Requests without
 * a token, long polls and overdue writes use this cache. Each question is sent at most once in a period, however many requests
 * ask it, and an answer is at most one period older than the request that gets it.
 *
 * A request never awaits another request's promise, because the runtime leaves that promise pending for good if the other
 * request is cancelled. Instead it polls the cache, and sends the question itself if no answer has come within the period.
 */
import { sleep } from "../../protocol/sleep.ts";
import { isRecent } from "../recent.ts";

const PERIOD_MS = 1_000;
const PAUSE_MS = 20;

export interface Observed<Value> {
  readonly value: Value;
  /** When the question was asked. */
  readonly began: number;
}

interface Question {
  /** When the question was last asked. */
  began: number;
  newest?: Observed<unknown>;
}

export class ObservationCache {
  readonly #questions = new Map<string, Question>();

  /** @param question the cache key. Keys are never evicted, so there must be few: one for each replica and kind of question */
  async get<Value>(question: string, observe: () => Promise<Value>, period_ms = PERIOD_MS): Promise<Value> {
    return (await this.newerThan(Number.NEGATIVE_INFINITY, question, observe, period_ms)).value;
  }

  /** A rate limit for calls whose answer is not needed: returns true at most once in each period. */
  isDue(question: string, period_ms: number): boolean {
    if (isRecent(this.#questions.get(question)?.began ?? 0, period_ms)) return false;
    this.#questions.set(question, { began: Date.now() });
    return true;
  }

  /**
   * Like {@link get}, but only an answer to a question that was asked after `seen` counts.
   *
   * @param pause_ms the polling interval while another request has sent the question
   */
  async newerThan<Value>(
    seen: number,
    question: string,
    observe: () => Promise<Value>,
    period_ms = PERIOD_MS,
    pause_ms = PAUSE_MS,
  ): Promise<Observed<Value>> {
    const known: Question = this.#questions.get(question) ?? { began: Number.NEGATIVE_INFINITY };
    this.#questions.set(question, known);
    const after = Math.max(seen, Date.now() - period_ms);
    for (;;) {
      // A timestamp in the future means that the clock was set back. The entry is dropped, or it would stay fresh until the clock caught up.
      if (Math.max(known.began, known.newest?.began ?? 0) > Date.now() + period_ms) {
        known.began = Number.NEGATIVE_INFINITY;
        delete known.newest;
      }
      if (known.newest !== undefined && known.newest.began > after) return known.newest as Observed<Value>;
      const began = Date.now();
      if (began - known.began >= period_ms) {
        known.began = began;
        const observed = { value: await observe(), began };
        if (known.newest === undefined || known.newest.began < began) known.newest = observed;
        return observed;
      }
      await sleep(pause_ms);
    }
  }
}

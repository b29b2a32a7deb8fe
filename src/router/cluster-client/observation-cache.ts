/**
 * Lets the requests in an isolate share observations, which are the replicas' reports of their own status.
 * Unauthenticated requests, long polls and overdue writes use this cache. Each query is sent at most once per
 * period, no matter how many requests need it, and a result is at most one period older than the request that
 * receives it.
 *
 * A request never awaits another request's promise, because if that request is canceled, the runtime leaves
 * the promise pending forever. Instead it polls the cache, and sends the query itself if no result arrives
 * within the period.
 */
import { sleep } from "../../protocol/sleep.ts";
import { isRecent } from "../recent.ts";

const PERIOD_MS = 1_000;
const PAUSE_MS = 20;

export interface Observed<Value> {
  readonly value: Value;
  /** When the query was sent. */
  readonly began: number;
}

interface Question {
  /** When the query was last sent. */
  began: number;
  newest?: Observed<unknown>;
}

export class ObservationCache {
  readonly #questions = new Map<string, Question>();

  /**
   * Returns a recent cached result, or calls `observe` to get a new one.
   * @param question The cache key. Keys are never evicted, so use only one per replica and query type.
   */
  async get<Value>(question: string, observe: () => Promise<Value>, period_ms = PERIOD_MS): Promise<Value> {
    return (await this.newerThan(Number.NEGATIVE_INFINITY, question, observe, period_ms)).value;
  }

  /** Returns true at most once per period. Use it to rate-limit calls whose result isn't needed. */
  isDue(question: string, period_ms: number): boolean {
    if (isRecent(this.#questions.get(question)?.began ?? 0, period_ms)) return false;
    this.#questions.set(question, { began: Date.now() });
    return true;
  }

  /**
   * Like {@link get}, but only accepts the result of a query that was sent after `seen`.
   *
   * @param pause_ms How often to poll while another request's query is in flight.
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

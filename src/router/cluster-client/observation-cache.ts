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
import { sleep } from "../../runtime/timers.ts";
import { isRecent } from "../util/recent.ts";
import { nextFreeTime } from "./pacing.ts";

const PERIOD_MS = 1_000;
const POLL_MS = 20;

export interface Observed<Value> {
  readonly value: Value;
  /** When the query was sent. */
  readonly began: number;
}

interface CacheEntry {
  /** When the query was last sent. */
  began: number;
  newest?: Observed<unknown>;
  /** The time that a request last reserved for a poll. */
  reservedAt?: number;
}

/** Reserves the next free time to poll an entry, and returns how long to wait for it. */
function reservePoll(entry: CacheEntry, now: number): number {
  entry.reservedAt = nextFreeTime(entry.reservedAt, now);
  return Math.max(POLL_MS, entry.reservedAt - now);
}

export class ObservationCache {
  readonly #entries = new Map<string, CacheEntry>();

  /**
   * Returns a recent cached result, or calls `observe` to get a new one.
   * @param key The cache key. Keys are never evicted, so use only one per replica and query type.
   */
  async get<Value>(key: string, observe: () => Promise<Value>, periodMs = PERIOD_MS): Promise<Value> {
    return (await this.newerThan(Number.NEGATIVE_INFINITY, key, observe, periodMs, POLL_MS)).value;
  }

  /** Returns true at most once per period. Use it to rate-limit calls whose result isn't needed. */
  isDue(key: string, periodMs: number): boolean {
    if (isRecent(this.#entries.get(key)?.began ?? 0, periodMs)) return false;
    this.#entries.set(key, { began: Date.now() });
    return true;
  }

  /**
   * Like {@link get}, but only accepts the result of a query that was sent after `seen`.
   *
   * @param pollMs How often to poll for another request's result. By default, that depends on how many are waiting.
   */
  async newerThan<Value>(
    seen: number,
    key: string,
    observe: () => Promise<Value>,
    periodMs = PERIOD_MS,
    pollMs?: number,
  ): Promise<Observed<Value>> {
    const known: CacheEntry = this.#entries.get(key) ?? { began: Number.NEGATIVE_INFINITY };
    this.#entries.set(key, known);
    const after = Math.max(seen, Date.now() - periodMs);
    for (;;) {
      // A timestamp in the future means that the clock was set back. The entry is dropped, or it would stay
      // fresh until the clock caught up.
      if (Math.max(known.began, known.newest?.began ?? 0) > Date.now() + periodMs) {
        known.began = Number.NEGATIVE_INFINITY;
        delete known.newest;
      }
      if (known.newest !== undefined && known.newest.began > after) return known.newest as Observed<Value>;
      const began = Date.now();
      if (began - known.began >= periodMs) {
        known.began = began;
        const observed = { value: await observe(), began };
        if (known.newest === undefined || known.newest.began < began) known.newest = observed;
        return observed;
      }
      await sleep(pollMs ?? reservePoll(known, began));
    }
  }
}

/**
 * Delivers HTTP requests between replicas in order. They use several connections, so a small request can
 * overtake a large one. The sender therefore numbers them and the receiver reorders them, which matches the
 * ordering that a Durable Object stub provides.
 */

import { SENDER_HEADER } from "../../protocol/remote-replica.ts";
import type { ReplicaName } from "../../protocol/rpc.ts";
import { LazyTimer } from "../../runtime/lazy-timer.ts";

/**
 * The header with a request's position, as `series.oldest.number`. `oldest` is the number of the sender's
 * oldest request that is still in flight.
 */
export const ORDER_HEADER = "x-troika-order";

const SERIES_MAX = 16;

/** Assigns sequence numbers to the requests sent to one replica. */
export class Sequencer {
  readonly #series = crypto.randomUUID();
  readonly #inFlight = new Set<number>();
  #next = 0;

  /** Calls `send` with the value of {@link ORDER_HEADER}. */
  async number<Result>(send: (order: string) => Promise<Result>): Promise<Result> {
    const number = this.#next++;
    this.#inFlight.add(number);
    const [oldest] = this.#inFlight;
    try {
      return await send(`${this.#series}.${oldest}.${number}`);
    } finally {
      this.#inFlight.delete(number);
    }
  }
}

/** The reorder buffer for the requests from one sender instance. */
class Series {
  readonly #gapTimeoutMs: number;
  #next = 0;
  readonly #waiting = new Map<number, { readonly until: number; readonly resolve: () => void }>();
  readonly #timer = new LazyTimer(() => this.#takeOverdue());

  constructor(gapTimeoutMs: number) {
    this.#gapTimeoutMs = gapTimeoutMs;
  }

  async turn(oldest: number, number: number): Promise<void> {
    this.#advance(oldest);
    if (number > this.#next) {
      await new Promise<void>((resolve) => {
        this.#waiting.set(number, { until: Date.now() + this.#gapTimeoutMs, resolve });
        if (!this.#timer.isSet) this.#timer.set(this.#gapTimeoutMs);
      });
    }
    this.#advance(number + 1);
  }

  /**
   * Releases the requests up to `next`, because all earlier ones have been delivered or abandoned by the
   * sender.
   */
  #advance(next: number): void {
    if (next <= this.#next) return;
    this.#next = next;
    for (const [number, { resolve }] of this.#waiting) {
      if (number > next) continue;
      this.#waiting.delete(number);
      resolve();
    }
    if (this.#waiting.size === 0) this.#timer.stop();
  }

  /**
   * Releases the requests that have timed out waiting for earlier ones. We skip all the gaps before them in
   * one step, because a partition can lose many requests.
   */
  #takeOverdue(): void {
    const now = Date.now();
    const waiting = [...this.#waiting].sort(([one], [other]) => one - other);
    const last = waiting.findLastIndex(([, { until }]) => until <= now);
    for (const [number, { resolve }] of waiting.slice(0, last + 1)) {
      this.#waiting.delete(number);
      resolve();
    }
    if (this.#waiting.size === 0) return;
    const next = Math.min(...Array.from(this.#waiting.values(), ({ until }) => until));
    this.#timer.set(next - now);
  }
}

export class ArrivalOrder {
  readonly #gapTimeoutMs: number;
  /** The reorder buffers by series ID, oldest first. */
  readonly #series = new Map<string, Series>();

  /** @param gapTimeoutMs How long to wait for a missing request before delivering later ones. */
  constructor(gapTimeoutMs: number) {
    this.#gapTimeoutMs = gapTimeoutMs;
  }

  /**
   * Waits until all earlier requests have been delivered or presumed lost, and then returns the sender's
   * name.
   */
  async take(headers: Headers): Promise<ReplicaName | undefined> {
    const [series = "", oldest, number] = headers.get(ORDER_HEADER)?.split(".") ?? [];
    if (number !== undefined) await this.#seriesOf(series).turn(Number(oldest), Number(number));
    return headers.get(SENDER_HEADER) ?? undefined;
  }

  #seriesOf(id: string): Series {
    const known = this.#series.get(id);
    if (known !== undefined) return known;
    const [first] = this.#series.keys();
    if (first !== undefined && this.#series.size >= SERIES_MAX) this.#series.delete(first);
    const series = new Series(this.#gapTimeoutMs);
    this.#series.set(id, series);
    return series;
  }
}

/**
 * Requests to one replica travel over several connections, and a small one may overtake a large one. So the sender numbers them, and
 * the receiver takes them in this order, as an object takes calls on one stub.
 */

import { SENDER_HEADER } from "../../protocol/remote-replica.ts";
import type { ReplicaName } from "../../protocol/rpc.ts";
import { LazyTimer } from "../../runtime/lazy-timer.ts";

/** `series.oldest.number`: the sender still waits for the answer to `oldest`, and for none before it. */
export const ORDER_HEADER = "x-troika-order";

const SERIES_MAX = 16;

/** Numbers the requests of one sender to one replica. */
export class Numbering {
  readonly #series = crypto.randomUUID();
  readonly #unanswered = new Set<number>();
  #next = 0;

  /** Calls `send` with the value of {@link ORDER_HEADER}. */
  async number<Answer>(send: (order: string) => Promise<Answer>): Promise<Answer> {
    const number = this.#next++;
    this.#unanswered.add(number);
    const [oldest] = this.#unanswered;
    try {
      return await send(`${this.#series}.${oldest}.${number}`);
    } finally {
      this.#unanswered.delete(number);
    }
  }
}

/** The requests of one sender since it started. */
class Series {
  readonly #gap_timeout_ms: number;
  #next = 0;
  readonly #waiting = new Map<number, { readonly until: number; readonly resolve: () => void }>();
  readonly #timer = new LazyTimer(() => this.#takeOverdue());

  constructor(gap_timeout_ms: number) {
    this.#gap_timeout_ms = gap_timeout_ms;
  }

  async turn(oldest: number, number: number): Promise<void> {
    this.#advance(oldest);
    if (number > this.#next) {
      await new Promise<void>((resolve) => {
        this.#waiting.set(number, { until: Date.now() + this.#gap_timeout_ms, resolve });
        if (!this.#timer.isSet) this.#timer.set(this.#gap_timeout_ms);
      });
    }
    this.#advance(number + 1);
  }

  /** All requests before `next` have been taken, or their sender has given them up. */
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
   * Takes the requests that have waited long enough. All that are missing before them count as lost at once, because a
   * partition loses many.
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
  readonly #gap_timeout_ms: number;
  /** The series of requests, in the order in which they began. */
  readonly #series = new Map<string, Series>();

  /** @param gap_timeout_ms how long a request that was lost on its way holds up those that were sent after it */
  constructor(gap_timeout_ms: number) {
    this.#gap_timeout_ms = gap_timeout_ms;
  }

  /** Resolves with the sender when the requests before this one have been taken, or are lost. */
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
    const series = new Series(this.#gap_timeout_ms);
    this.#series.set(id, series);
    return series;
  }
}

/**
 * Tracks which of a process's writes are durable.
 *
 * A host without an output gate (see ready-loop.ts) starts a flush for each write. Flushes can complete in
 * any order, but a write counts as durable only once all earlier writes are durable too. A host with an
 * output gate runs one flush at a time, and each flush covers all earlier writes.
 */

import type { Environment } from "./environment.ts";
import type { Random } from "./random.ts";

export interface FlushReport {
  /** Called when `count` more writes have become durable. */
  readonly flush: (count: number) => void;
  /** Called after {@link flush}, unless the write became durable synchronously. */
  readonly ended: () => void;
  readonly failed: () => void;
}

export class Flushes {
  /** The number of writes since the process last started. */
  written = 0;
  /** How many of those writes are durable. */
  durable = 0;
  /** Additional milliseconds for each flush. */
  slowness = 0;
  failNext = false;
  readonly #environment: Environment;
  readonly #random: Random;
  readonly #report: FlushReport;
  /** Flushes that completed out of order and are waiting for earlier ones. */
  readonly #ended = new Set<number>();
  #syncing = false;
  #life = 0;

  constructor(environment: Environment, random: Random, report: FlushReport) {
    this.#environment = environment;
    this.#random = random;
    this.#report = report;
  }

  /** Resets the state after a crash. */
  forget(): void {
    this.#life += 1;
    this.written = 0;
    this.durable = 0;
    this.failNext = false;
    this.#ended.clear();
    this.#syncing = false;
  }

  /** Records a new write, and arranges for it to be flushed. */
  add(): void {
    this.written += 1;
    const { faultRates, knobs } = this.#environment;
    if (faultRates.flush[1] + this.slowness === 0 && !this.failNext) {
      // Flush synchronously. The ready loop is still running, so it doesn't need the `ended` callback.
      const count = this.written - this.durable;
      this.durable = this.written;
      this.#report.flush(count);
    } else if (!knobs.gated || !this.#syncing) this.#begin();
  }

  #begin(): void {
    const { faultRates, schedule } = this.#environment;
    const life = this.#life;
    const last = this.written;
    this.#syncing = true;
    schedule.after(this.#random.between(...faultRates.flush) + this.slowness, () => {
      if (life === this.#life) this.#end(last);
    });
  }

  #end(last: number): void {
    const { faultRates, knobs, figures } = this.#environment;
    if (this.failNext || this.#random.chance(faultRates.diskFailure)) {
      this.#report.failed();
      return;
    }
    const before = this.durable;
    if (knobs.gated) this.durable = Math.max(before, last);
    else {
      if (last > before + 1) figures.outOfOrder += 1;
      this.#ended.add(last);
      while (this.#ended.delete(this.durable + 1)) this.durable += 1;
    }
    if (knobs.gated) {
      this.#syncing = false;
      if (this.written > this.durable) this.#begin();
    }
    this.#report.flush(this.durable - before);
    this.#report.ended();
  }
}

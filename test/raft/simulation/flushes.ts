/**
 * Tracks which writes of a process are durable. A patient host starts a flush for each write, and they may end
 * in any order; a write is durable when all earlier ones are too. A gated host has one flush at a time, which
 * includes all writes before it.
 */

import type { Environment } from "./environment.ts";
import type { Random } from "./random.ts";

export interface FlushReport {
  /** `count` more writes are durable. */
  readonly flush: (count: number) => void;
  /** Called after {@link flush}, unless the write was durable at once. */
  readonly ended: () => void;
  readonly failed: () => void;
}

export class Flushes {
  /** Number of writes since the last start. */
  written = 0;
  /** Number of durable ones among them. */
  durable = 0;
  /** Additional milliseconds for each flush. */
  slowness = 0;
  failNext = false;
  readonly #environment: Environment;
  readonly #random: Random;
  readonly #report: FlushReport;
  /** Finished flushes that wait for earlier ones. */
  readonly #ended = new Set<number>();
  #syncing = false;
  #life = 0;

  constructor(environment: Environment, random: Random, report: FlushReport) {
    this.#environment = environment;
    this.#random = random;
    this.#report = report;
  }

  /** The process has crashed. */
  forget(): void {
    this.#life += 1;
    this.written = 0;
    this.durable = 0;
    this.failNext = false;
    this.#ended.clear();
    this.#syncing = false;
  }

  /** A write was issued. */
  add(): void {
    this.written += 1;
    const { faultRates, knobs } = this.#environment;
    if (faultRates.flush[1] + this.slowness === 0 && !this.failNext) {
      // Durable at once; the ready loop continues by itself.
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

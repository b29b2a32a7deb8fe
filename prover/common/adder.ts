// Runs a batch of point additions with the routines of addition-code.ts, on either kernel.

import { slotOf } from "./addition-code.ts";
import type { Degree } from "./curve-parameters.ts";
import type { Routine } from "./generator.ts";

/** The compiled routines of addition-code.ts in one thread, with the addresses and sizes of their vectors. */
export interface Kernel {
  readonly lanes: number;
  readonly vectorBytes: number;
  readonly slots: number;
  /** The constant 1. */
  readonly one: number;
  /** Scratch memory for four vectors. */
  readonly spare: number;
  routine(name: string): Routine;
  /** Returns a routine that caches the points of a batch, unless `chord` does that itself. */
  prefetch?(degree: Degree): Routine;
  /** Returns a bit mask of the lanes that are 0 modulo p. The vector must be the result of one product. */
  zeroLanes(vector: number): number;
  /** Writes the inverses of a vector's lanes to the vector `inverse`. */
  invert(vector: number): void;
}

interface Batch {
  readonly degree: Degree;
  readonly doubles: Float64Array;
  readonly vanished: Uint8Array;
}

export class Adder {
  readonly kernel: Kernel;
  readonly #batch: Batch;
  readonly #slot: ReturnType<typeof slotOf>;
  readonly #prefetch: Routine | undefined;
  readonly #run: Readonly<
    Record<"chord" | "tangent" | "accumulate" | "accumulateAll" | "finishAll" | "multiply", Routine>
  >;

  constructor(kernel: Kernel, batch: Batch) {
    this.kernel = kernel;
    this.#batch = batch;
    this.#slot = slotOf(batch.degree, kernel.vectorBytes);
    this.#prefetch = kernel.prefetch?.(batch.degree);
    const own = (name: string) => kernel.routine(`${name} ${batch.degree}`);
    this.#run = {
      chord: own("chord"),
      tangent: own("tangent"),
      accumulate: own("accumulate"),
      accumulateAll: own("accumulateAll"),
      finishAll: own("finishAll"),
      multiply: kernel.routine("multiply"),
    };
  }

  /** Implements `Group.addPairs`. `count` must be a multiple of the kernel's lanes. */
  add(count: number, doubling: boolean): void {
    const { kernel } = this;
    const { slots, one, lanes, vectorBytes } = kernel;
    const { doubles, vanished } = this.#batch;
    const { chord, tangent, accumulateAll, finishAll } = this.#run;
    const { bytes, before, rise } = this.#slot;
    vanished.fill(0, 0, count);
    doubles.copyWithin((slots + before) / 8, one / 8, (one + vectorBytes) / 8);
    const end = slots + (count / lanes) * bytes;
    this.#prefetch?.(4 * count);
    chord(4 * count);
    for (let slot = slots; doubling && slot < end; slot += bytes) tangent(slot, slot + rise);
    accumulateAll(4 * count);
    if (kernel.zeroLanes(end + before) !== 0) this.#replaceVerticalChords(count);
    kernel.invert(end + before);
    finishAll(4 * count);
  }

  /**
   * Handles pairs whose two points have the same x. Such a pair's slope has a zero denominator, which makes
   * the batch's product zero and impossible to invert. We recompute the product, using the tangent's slope
   * for those pairs.
   */
  #replaceVerticalChords(count: number): void {
    const { kernel } = this;
    const { bytes, before } = this.#slot;
    for (let pair = 0, slot = kernel.slots; pair < count; pair += kernel.lanes, slot += bytes) {
      this.#run.accumulate(slot);
      const vertical = kernel.zeroLanes(slot + bytes + before);
      if (vertical !== 0) this.#useTangents(slot, pair, vertical);
    }
  }

  /**
   * Handles the lanes in the bit mask `vertical`. Equal points need the slope of the tangent. Opposite points
   * are marked in `vanished`, because their sum is infinity. They get the tangent's slope too, only so that the
   * batch does not have to invert 0.
   */
  #useTangents(slot: number, firstPair: number, vertical: number): void {
    const { kernel } = this;
    const { lanes, vectorBytes, one, spare } = kernel;
    const { doubles, degree, vanished } = this.#batch;
    const rise = slot + this.#slot.rise;
    let equal = vertical;
    for (let part = 0; part < degree; part++) {
      this.#run.multiply(spare, rise + part * vectorBytes, one);
      equal &= kernel.zeroLanes(spare);
    }
    this.#run.tangent(slot, spare);
    for (let lane = 0; lane < lanes; lane++) {
      if (((vertical >> lane) & 1) === 0) continue;
      vanished[firstPair + lane] = 1 - ((equal >> lane) & 1);
      // Unlike an assignment, `copyWithin` keeps the bits of a limb that isn't a double.
      for (let i = lane; i < (2 * degree * vectorBytes) / 8; i += lanes)
        doubles.copyWithin(rise / 8 + i, spare / 8 + i, spare / 8 + i + 1);
    }
    this.#run.accumulate(slot);
  }
}

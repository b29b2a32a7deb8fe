// Large, mutable lists of G1 points, with batched addition based on curve.ts.

import type { CurveName } from "../files/binary-files.ts";
import { groupOf } from "./buckets.ts";
import { BATCH, type Group } from "./curve.ts";
import { pointDoubles } from "./curve-parameters.ts";
import { type Bases, sharedArray } from "./msm.ts";

/** A fixed-length list of G1 points, all of which start as the point at infinity. */
export class PointList {
  readonly curve: CurveName;
  readonly length: number;
  /** The number of doubles in one point. */
  readonly stride: number;
  readonly doubles: Float64Array;
  /** Holds 1 for each finite point, and 0 for each point at infinity, whose coordinates are meaningless. */
  readonly finite: Uint8Array;

  constructor(curve: CurveName, length: number) {
    this.curve = curve;
    this.length = length;
    this.stride = pointDoubles(curve, 1);
    this.doubles = new Float64Array(length * this.stride);
    this.finite = new Uint8Array(length);
  }

  /** Creates a list from an MSM's points, placing each at the index of its scalar. */
  static from({ curve, points, indexes }: Bases, length: number): PointList {
    const list = new PointList(curve, length);
    for (const [i, index] of indexes.entries()) list.set(index, points, i * list.stride);
    return list;
  }

  /**
   * Copies a point of this list's curve between any two arrays, and negates it if `sign` is −1. `to` and
   * `from` are indexes of doubles.
   */
  move(target: Float64Array, to: number, source: Float64Array, from: number, sign = 1): void {
    const limbs = this.stride >> 1;
    for (let i = 0; i < limbs; i++) {
      target[to + i] = source[from + i] ?? 0;
      target[to + limbs + i] = sign * (source[from + limbs + i] ?? 0);
    }
  }

  /** Sets a point to the finite point at `source[from]`. */
  set(index: number, source: Float64Array, from: number): void {
    this.move(this.doubles, index * this.stride, source, from);
    this.finite[index] = 1;
  }

  copy(index: number, source: PointList, from: number): void {
    this.set(index, source.doubles, from * this.stride);
    this.finite[index] = source.finite[from] ?? 0;
  }

  clone(): PointList {
    const list = new PointList(this.curve, this.length);
    list.doubles.set(this.doubles);
    list.finite.set(this.finite);
    return list;
  }

  clear(): this {
    this.finite.fill(0);
    return this;
  }

  /** Copies the finite points for which `isNeeded` returns true into shared memory. */
  toBases(isNeeded: (index: number) => boolean): Bases {
    const kept = this.finite.map((finite, index) => Number(finite === 1 && isNeeded(index)));
    const count = kept.reduce((sum, one) => sum + one, 0);
    const points = sharedArray(Float64Array, count * this.stride);
    const indexes = sharedArray(Uint32Array, count);
    for (let index = 0, i = 0; index < this.length; index++) {
      if (kept[index] === 0) continue;
      this.move(points, i * this.stride, this.doubles, index * this.stride);
      indexes[i++] = index;
    }
    return { curve: this.curve, degree: 1, points, indexes };
  }
}

/**
 * A queue of additions whose results go into one list. An addition reads its operands when it is queued, and
 * writes its result in `flush`. The queue uses the thread's WebAssembly memory, so no other arithmetic on
 * points may run before `flush`.
 */
export class PointSums {
  readonly #list: PointList;
  readonly #group: Group;
  /** For each queued addition, the index of its result. */
  readonly #targets = new Int32Array(BATCH);
  /**
   * For each queued addition, how many of its two operands are finite. Only those with two need arithmetic.
   */
  readonly #operands = new Uint8Array(BATCH);
  readonly #queued: Uint8Array;
  #count = 0;
  #pairs = 0;

  constructor(list: PointList) {
    this.#list = list;
    this.#group = groupOf(list.curve, 1);
    this.#queued = new Uint8Array(list.length);
  }

  isQueued(index: number): boolean {
    return this.#queued[index] === 1;
  }

  /** Flushes the queue unless it has space for `count` more additions. */
  makeSpace(count: number): void {
    if (this.#count + count > BATCH) this.flush();
  }

  /** Queues list[to] = list[first] + sign·other[second]. */
  queue(to: number, first: number, other: PointList, second: number, sign: 1 | -1): void {
    const { doubles, firsts, seconds, signs, point_bytes } = this.#group;
    const list = this.#list;
    const { stride } = list;
    const cell = this.#cellOf(this.#count);
    let operands = 0;
    if (list.finite[first] === 1)
      list.move(doubles, (cell >> 3) + stride * operands++, list.doubles, first * stride);
    if (other.finite[second] === 1)
      list.move(doubles, (cell >> 3) + stride * operands++, other.doubles, second * stride, sign);
    if (operands === 2) {
      firsts[this.#pairs] = cell;
      seconds[this.#pairs] = cell + point_bytes;
      signs[this.#pairs++] = 1;
    }
    this.#queued[to] = 1;
    this.#operands[this.#count] = operands;
    this.#targets[this.#count++] = to;
  }

  flush(): void {
    const { doubles, vanished } = this.#group;
    if (this.#pairs > 0) this.#group.addPairs(this.#pairs);
    for (let i = 0, pair = 0; i < this.#count; i++) {
      const [to, operands] = [this.#targets[i] ?? 0, this.#operands[i]];
      this.#list.set(to, doubles, this.#cellOf(i) >> 3);
      if (operands === 0 || (operands === 2 && vanished[pair++] === 1)) this.#list.finite[to] = 0;
      this.#queued[to] = 0;
    }
    this.#count = this.#pairs = 0;
  }

  /** Returns the address of the memory for the two operands of a queued addition. */
  #cellOf(position: number): number {
    return this.#group.cells + 2 * position * this.#group.point_bytes;
  }
}

// Sums many lists of points at once, with the batched additions of curve.ts.
//
// A bucket holds at most one point. A second one takes it out, and both wait for the next batch, whose result goes into the same
// bucket again. So the pairs of a batch are independent, also if all points belong to one bucket, and nothing has to be sorted.

import { BATCH, type Degree, type Group, openCurve } from "./curve.ts";
import { NUMBER_BYTES } from "./limbs.ts";

export const BUCKETS_MAX = 2 ** 16 + 1;
/** There is a cell for each bucket, two for each waiting pair, and enough for the buckets of the next step. */
const CELLS = BUCKETS_MAX + 2 * BATCH + 4_096;

let groups: ReturnType<typeof openCurve> | undefined;

export function groupOf(degree: Degree): Group {
  groups ??= openCurve(CELLS * 4 * NUMBER_BYTES);
  return groups[degree];
}

const free = new Int32Array(CELLS);
const targets = new Int32Array(BATCH);

/** A new instance takes over the thread's memory for points. */
export class Buckets {
  readonly group: Group;
  /** The address of each bucket's point, or 0. */
  #cells: Int32Array;
  #pairs = 0;
  #freed = 0;
  #unused: number;

  constructor(degree: Degree, count: number) {
    this.group = groupOf(degree);
    this.#cells = new Int32Array(count);
    this.#unused = this.group.cells;
  }

  /** Adds the point that begins at `points[at]`, times `sign`. */
  add(bucket: number, points: Float64Array, at: number, sign: number): void {
    const { doubles, point_bytes } = this.group;
    if (this.#freed === 0) {
      free[this.#freed++] = this.#unused;
      this.#unused += point_bytes;
    }
    const cell = free[--this.#freed] ?? 0;
    const [x, half] = [cell >> 3, point_bytes >> 4];
    for (let i = 0; i < half; i++) {
      doubles[x + i] = points[at + i] ?? 0;
      doubles[x + half + i] = sign * (points[at + half + i] ?? 0);
    }
    this.#put(bucket, cell);
    while (this.#pairs === BATCH) this.#addPairs();
  }

  /** Ends the additions, and returns the address of each bucket's sum, or 0 for infinity. */
  sums(): Int32Array {
    while (this.#pairs > 0) this.#addPairs();
    return this.#cells;
  }

  /** Replaces the buckets by `count` new ones. `spread` names those to which the sum of an old bucket is added. */
  regroup(count: number, spread: (bucket: number, addTo: (target: number) => void) => void): void {
    const sums = this.sums();
    this.#cells = new Int32Array(count);
    let cell = 0;
    const addTo = (target: number) => this.add(target, this.group.doubles, cell >> 3, 1);
    for (let bucket = 0; bucket < sums.length; bucket++) {
      cell = sums[bucket] ?? 0;
      if (cell === 0) continue;
      spread(bucket, addTo);
      free[this.#freed++] = cell;
    }
  }

  #put(bucket: number, cell: number): void {
    const other = this.#cells[bucket] ?? 0;
    if (other === 0) {
      this.#cells[bucket] = cell;
      return;
    }
    this.#cells[bucket] = 0;
    this.group.firsts[this.#pairs] = other;
    this.group.seconds[this.#pairs] = cell;
    targets[this.#pairs++] = bucket;
  }

  #addPairs(): void {
    const { firsts, seconds, vanished } = this.group;
    const count = this.#pairs;
    this.group.addPairs(count);
    this.#pairs = 0;
    // Each result makes at most one new pair, which so replaces only a pair that was read.
    for (let pair = 0; pair < count; pair++) {
      const sum = firsts[pair] ?? 0;
      free[this.#freed++] = seconds[pair] ?? 0;
      if (vanished[pair] === 1) free[this.#freed++] = sum;
      else this.#put(targets[pair] ?? 0, sum);
    }
  }
}

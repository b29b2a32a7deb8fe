// The buckets of an MSM, which are summed with the batched affine additions of curve.ts.
//
// A bucket holds at most one point. When a second point arrives, both leave the bucket and become a pair of
// the next batch, and their sum is put into the same bucket again. So the pairs of a batch are independent
// even if all points belong to one bucket, and the points need no sorting.
//
// A cell is the memory for one point. Each bucket that is not empty has a cell, and a sum overwrites the cell
// of its pair's first point. A new point is read in place, either from the input buffer (the inbox) or, after
// `regroup`, from the cell of an old bucket. It is copied into a cell only if its bucket is empty.

import type { CurveName } from "../files/binary-files.ts";
import { BATCH, type Group, openCurve } from "./curve.ts";
import { type Degree, perCurve, pointDoubles } from "./curve-parameters.ts";

export const BUCKETS_MAX = 2 ** 16 + 1;
/**
 * The number of cells to allocate, each of which holds one point. We need one per bucket, and two per pair in
 * a batch of additions. The bucket reduction (`regroup`) needs fewer than 4,096 more for its new buckets.
 */
const CELLS = BUCKETS_MAX + 2 * BATCH + 4_096;

const groupsOf = perCurve((curve) => openCurve(curve, (BATCH + CELLS) * 8 * pointDoubles(curve, 2)));

export const groupOf = (curve: CurveName, degree: Degree): Group => groupsOf(curve)[degree];

// The bookkeeping arrays are module constants, so that V8 compiles their addresses and lengths into the
// loops.

/** For each bucket, the address of its point, or 0 if the bucket is empty. */
const cells = new Int32Array(BUCKETS_MAX);
/** The operands of the next batch of additions, as `Group` defines them. */
const firsts = new Int32Array(BATCH);
const seconds = new Int32Array(BATCH);
const signs = new Float64Array(BATCH);
/** The free list: a stack of the addresses of unused cells. A cell is the memory for one point. */
const free = new Int32Array(CELLS);
/** For each pair of points in the next batch of additions, the bucket that gets its sum. */
const targets = new Int32Array(BATCH);
/**
 * For each pair of the next batch, 1 if its second point is an earlier sum, whose cell goes back to `free`
 * after the addition.
 */
const freesSecond = new Uint8Array(BATCH);

/**
 * The input buffer positions of the points with a nonzero digit. `nonzeroDigits` holds the matching digits.
 */
const nonzero = new Int32Array(BATCH);
const nonzeroDigits = new Int32Array(BATCH);

/**
 * Fills `nonzero`, and returns its length. The loop has no branch, because the processor could not predict
 * which digits are 0.
 */
function listNonzero(digits: Int32Array, count: number): number {
  let listed = 0;
  for (let i = 0; i < count; i++) {
    const digit = digits[i] ?? 0;
    nonzero[listed] = i;
    nonzeroDigits[listed] = digit;
    listed += (digit | (0 - digit)) >>> 31;
  }
  return listed;
}

/**
 * The buckets of Pippenger's method. All instances in a thread share the same memory, so only the newest one
 * is valid.
 */
export class Buckets {
  /**
   * Keeps one instance alive between proofs. Otherwise, the garbage collection after each proof
   * (garbage-collection.ts) would free V8's hidden class, and V8 would have to reoptimize every method.
   */
  static newest: Buckets | undefined;
  readonly group: Group;
  #count = 0;
  #pairs = 0;
  #freed = 0;
  /**
   * The address of the next unallocated cell. Each cell holds one point, and the cells start after an input
   * buffer of BATCH points.
   */
  #unused: number;

  constructor(group: Group, count: number) {
    this.group = group;
    this.#clear(count);
    this.#unused = this.group.cells + BATCH * this.group.point_bytes;
    Buckets.newest = this;
  }

  /**
   * The number of points that `addInbox` can take without overflowing the next batch of additions. It is at
   * least 1.
   */
  get room(): number {
    return BATCH - this.#pairs;
  }

  /** Returns the memory into which the caller writes `count` points for `addInbox`. */
  inbox(count: number): Float64Array {
    const { doubles, cells: inbox, point_bytes } = this.group;
    return doubles.subarray(inbox >> 3, (inbox + count * point_bytes) >> 3);
  }

  /**
   * Adds point i of the input buffer `inbox` to bucket `base` + |digits[i]|, negated if the digit is
   * negative. A digit of 0 skips its point.
   */
  addInbox(count: number, digits: Int32Array, base: number): void {
    const { cells: inbox, point_bytes } = this.group;
    let pair = this.#pairs;
    freesSecond.fill(0, pair);
    const listed = listNonzero(digits, count);
    // A point is copied into an empty bucket, or else queued for addition to the bucket's point. The loop
    // inlines `add`, with all fields in local variables, because an MSM spends a tenth of its time here.
    for (let nth = 0; nth < listed; nth++) {
      const i = nonzero[nth] ?? 0;
      const digit = nonzeroDigits[nth] ?? 0;
      const point = inbox + i * point_bytes;
      const sign = (digit >> 31) | 1;
      const bucket = base + Math.imul(digit, sign);
      const cell = cells[bucket] ?? 0;
      cells[bucket] = cell === 0 ? this.#copy(point, sign) : 0;
      if (cell === 0) continue;
      firsts[pair] = cell;
      seconds[pair] = point;
      signs[pair] = sign;
      targets[pair++] = bucket;
    }
    this.#pairs = pair;
    // The queued additions read their second points from the input buffer, so they must run before the caller
    // overwrites that buffer.
    if (this.#pairs > 0) this.#addPairs();
  }

  /**
   * Runs all queued additions, and returns the address of each bucket's sum, or 0 for the point at infinity.
   */
  sums(): Int32Array {
    while (this.#pairs > 0) this.#addPairs();
    return cells.slice(0, this.#count);
  }

  /**
   * Replaces the buckets with `count` empty ones. Returns the old buckets' sums, which remain valid as
   * arguments of `add`.
   */
  regroup(count: number): Int32Array {
    const sums = this.sums();
    this.#clear(count);
    return sums;
  }

  /**
   * Adds the point at the address `point` to a bucket. The addition may be queued, so the point must not
   * change until it has run.
   */
  add(bucket: number, point: number): void {
    if (cells[bucket] === 0) cells[bucket] = this.#copy(point, 1);
    else this.#pair(bucket, point, 1, 0);
    if (this.#pairs === BATCH) this.#addPairs();
  }

  #clear(count: number): void {
    this.#count = count;
    cells.fill(0, 0, count);
  }

  #copy(point: number, sign: number): number {
    if (this.#freed === 0) {
      free[this.#freed++] = this.#unused;
      this.#unused += this.group.point_bytes;
    }
    const cell = free[--this.#freed] ?? 0;
    this.group.copy(cell, point, sign);
    return cell;
  }

  #pair(bucket: number, second: number, sign: number, frees: 0 | 1): void {
    const pair = this.#pairs++;
    firsts[pair] = cells[bucket] ?? 0;
    seconds[pair] = second;
    signs[pair] = sign;
    freesSecond[pair] = frees;
    targets[pair] = bucket;
    cells[bucket] = 0;
  }

  /**
   * Runs the queued additions as one batch, and returns each sum to its bucket. If the bucket has received
   * another point in the meantime, the two are queued as a new pair. If the new pairs fill the queue, we run
   * another batch immediately, so that the caller always has space for one more pair.
   */
  #addPairs(): void {
    const { group } = this;
    const { vanished } = group;
    const count = this.#pairs;
    group.firsts.set(firsts);
    group.seconds.set(seconds);
    group.signs.set(signs);
    group.addPairs(count);
    this.#pairs = 0;
    // This loop refills the queue while it reads it. That is safe: each sum queues at most one pair, so only
    // entries already read are overwritten.
    for (let pair = 0; pair < count; pair++) {
      const sum = firsts[pair] ?? 0;
      const bucket = targets[pair] ?? 0;
      if (freesSecond[pair] === 1) free[this.#freed++] = seconds[pair] ?? 0;
      if (vanished[pair] === 1) free[this.#freed++] = sum;
      else if (cells[bucket] === 0) cells[bucket] = sum;
      else this.#pair(bucket, sum, 1, 1);
    }
    if (this.#pairs === BATCH) this.#addPairs();
  }
}

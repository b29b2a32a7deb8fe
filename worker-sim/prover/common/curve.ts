// Batched affine addition in G1 or G2 of either curve. A batch's slopes share one field inversion (Montgomery
// 1987, section 10.3.1), so an addition in G1 takes six multiplications. A coordinate in G2 is c0 + c1·u with
// u² = −1. There, the numerator and the denominator of a slope are multiplied by the conjugate of the
// denominator, so that the inversion is in the base field too.
//
// In memory, a point is x and then y, each with `degree` consecutive field elements. These are in Montgomery
// form, and are reduced like the result of a multiplication (weight 1 in bounds.ts). The point at infinity
// is never stored. No point has y = 0, even outside the subgroups, because all four groups of curve points
// have an odd order.

import type { CurveName } from "../files/binary-files.ts";
import { CURVES, type Degree } from "./curve-parameters.ts";
import { Field, PAIR_BYTES } from "./field.ts";
import {
  type Address,
  type Code,
  type Instance,
  instantiate,
  load,
  loadAddress,
  negate,
  type Program,
  plus,
  type Routine,
  scaled,
} from "./generator.ts";
import { type Format, isZero, LANES, laneAt, pack, range } from "./limbs.ts";
import { invert, mclWorkspace } from "./mcl-calls.ts";
import { compileOnce } from "./shared-code.ts";

/**
 * The number of point additions that share one field inversion, which costs as much as 20 additions. A larger
 * batch wouldn't fit in the CPU cache.
 */
export const BATCH = 1_024;

/**
 * The size in bytes of four 32-bit addresses in an operand list. The SIMD code processes four points per
 * step.
 */
const LIST_STEP = 4 * LANES;
/** The largest weight of a multiplication (bounds.ts), which is 3x² times 2y for a doubling in G2. */
const WEIGHT_MAX = 12;

/**
 * Returns the byte offsets within a slot. A slot is the scratch memory in which four point additions, one in
 * each SIMD lane, keep their values across the batch inversion. The slope is `rise` / `run`, and `before` is
 * the product of the denominators of all earlier slots.
 */
function slotOf(degree: Degree, { vectorBytes: V }: Format) {
  const size = degree * V;
  const [x1, y1, x2, rise, run, before] = [0, size, 2 * size, 3 * size, 4 * size, 5 * size];
  // The batch inversion works in the base field. So the value to invert is `run` (x2 − x1) in G1, and the
  // norm of `run` in G2.
  const denominator = degree === 1 ? run : before + V;
  return { x1, y1, x2, rise, run, before, denominator, bytes: Math.max(before, denominator) + V };
}

/**
 * Returns code generators for arithmetic in Fp (degree 1) or Fp2 (degree 2). The result of `multiply` must
 * not overwrite a factor.
 */
function coordinatesOf(field: Field, degree: Degree) {
  const V = field.format.vectorBytes;
  const [left, right] = [field.reserve(), field.reserve()];
  const c1 = (coordinate: Address) => plus(coordinate, V);
  const partwise = (operation: Field["add"]) => (out: Address, a: Address, b: Address) => {
    for (const part of range(degree)) operation(plus(out, part * V), plus(a, part * V), plus(b, part * V));
  };
  return {
    add: partwise((...addresses) => field.add(...addresses)),
    subtract: partwise((...addresses) => field.subtract(...addresses)),
    multiply(out: Address, a: Address, b: Address, subtrahends: readonly Address[] = []): void {
      if (degree === 1) field.multiply(out, [[a, b]], subtrahends);
      else if (a === b) {
        field.add(left, a, c1(a));
        field.subtract(right, a, c1(a));
        field.multiply(out, [[left, right]], subtrahends);
        field.add(left, a, a);
        field.multiply(c1(out), [[left, c1(a)]], subtrahends.map(c1));
      } else {
        const [a1, b1] = [c1(a), c1(b)];
        field.multiply(
          out,
          [
            [a, b],
            [a1, b1, -1],
          ],
          subtrahends,
        );
        field.multiply(
          c1(out),
          [
            [a, b1],
            [a1, b],
          ],
          subtrahends.map(c1),
        );
      }
    },
  };
}

/** Generates the WebAssembly routines for G1 or G2. */
function defineGroup(curve: CurveName, field: Field, degree: Degree, layout: MemoryLayout): void {
  const { vectorBytes: V, numberBytes, R, fromFile } = field.format;
  const { inverse, point, firsts, seconds, signs, slots } = layout;
  const { generator } = field;
  const { add, subtract, multiply } = coordinatesOf(field, degree);
  const offsets = slotOf(degree, field.format);
  const [slope, spare, factor] = [field.reserve(degree), field.reserve(degree), field.reserve()];
  const [x, y] = [point, point + degree * V];
  const define = (name: string, body: (...parameters: Address[]) => void) =>
    generator.define(`${name} ${degree}`, body);
  const partsOf = (slot: Address) => {
    const at = (name: keyof typeof offsets) => plus(slot, offsets[name]);
    const [x1, y1, x2, rise, run] = [at("x1"), at("y1"), at("x2"), at("rise"), at("run")];
    return { x1, y1, x2, rise, run, before: at("before"), denominator: at("denominator") };
  };

  // Returns the address of the slot (scratch memory) for the four pairs at this byte offset in `firsts` and
  // `seconds`.
  const slotAt = (offset: Code) =>
    generator.keepAddress(plus(slots, scaled(offset, offsets.bytes / LIST_STEP)));

  const pointBytes = 2 * degree * numberBytes;
  // Pulls the first point of each pair into the CPU's cache by reading it, because WebAssembly has no
  // prefetch instruction. Unlike `chord`, this loop is short enough to have many cache misses in flight. The
  // stores only keep V8 from removing the loads.
  define("prefetch", (listBytes) =>
    generator.loop(firsts, plus(firsts, listBytes), 4, (entry) => {
      const first = generator.keepAddress(loadAddress(entry, 0));
      for (const offset of [0, pointBytes - PAIR_BYTES]) generator.store(spare, offset, load(first, offset));
    }),
  );
  // Copies each pair of points into scratch memory, and computes the slope's numerator (`rise` = ±y2 − y1)
  // and denominator (`run` = x2 − x1). The loop does little besides loading, so the processor overlaps its
  // cache misses.
  generator.define(`chord ${degree}`, (listBytes) =>
    generator.loop(0, listBytes, LIST_STEP, (offset) => {
      const { x1, y1, x2, rise, run } = partsOf(slotAt(offset));
      field.gather(x1, plus(firsts, offset), 2 * degree);
      field.gather(x2, plus(seconds, offset), 2 * degree);
      for (const part of range(degree)) {
        const [y2, sign] = [plus(rise, part * V), plus(signs, scaled(offset, 2))];
        field.subtractFromSigned(y2, y2, sign, plus(y1, part * V));
      }
      subtract(run, x2, x1);
    }),
  );
  // Writes the numerator 3·x1² and then the denominator 2·y1 of the tangent's slope to `out`, for a point
  // doubling.
  define("tangent", (slot, out) => {
    const { x1, y1 } = partsOf(slot);
    multiply(spare, x1, x1);
    add(out, spare, spare);
    add(out, out, spare);
    add(plus(out, degree * V), y1, y1);
  });
  // One forward step of the batch inversion. A slot is the scratch memory of four additions. This multiplies
  // the running product `before` by the slot's denominators, and stores the result as `before` of the next
  // slot.
  const accumulate = define("accumulate", (slot) => {
    const { run, before, denominator } = partsOf(slot);
    const run1 = plus(run, V);
    if (degree === 2)
      field.multiply(denominator, [
        [run, run],
        [run1, run1],
      ]);
    field.multiply(plus(before, offsets.bytes), [[before, denominator]]);
  });
  generator.define(`accumulateAll ${degree}`, (listBytes) =>
    generator.loop(0, listBytes, LIST_STEP, (offset) => accumulate(slotAt(offset))),
  );
  // One backward step of the batch inversion. It completes the four additions whose scratch memory is `slot`,
  // and writes the sums to the addresses listed at `outs`. On entry, `inverse` is the inverse of the product
  // of all denominators up to and including this slot's. On return it excludes this slot's, so the slots must
  // be finished from last to first.
  const finish = define("finish", (slot, outs) => {
    const { x1, y1, x2, rise, run, before, denominator } = partsOf(slot);
    field.multiply(factor, [[inverse, before]]);
    field.multiply(inverse, [[inverse, denominator]]);
    if (degree === 1) field.multiply(slope, [[rise, factor]]);
    else {
      const [rise1, run1] = [plus(rise, V), plus(run, V)];
      field.multiply(spare, [
        [rise, run],
        [rise1, run1],
      ]);
      field.multiply(spare + V, [
        [rise1, run],
        [rise, run1, -1],
      ]);
      for (const part of [0, V]) field.multiply(slope + part, [[spare + part, factor]]);
    }
    multiply(x, slope, slope, [x1, x2]);
    subtract(spare, x1, x);
    multiply(y, slope, spare, [y1]);
    field.scatter(point, outs, 2 * degree);
  });
  generator.define(`finishAll ${degree}`, (listBytes) =>
    generator.loop(0, listBytes, LIST_STEP, (done) => {
      const offset = generator.keepAddress(plus(plus(listBytes, -LIST_STEP), scaled(done, -1)));
      finish(slotAt(offset), plus(firsts, offset));
    }),
  );
  // Converts `point` from the Montgomery form of key files to ours. `out` gets y² − x³ − b, which is 0 on the
  // curve.
  define("convert", (out) => {
    for (const part of range(2 * degree))
      field.multiply(x + part * V, [[x + part * V, field.constant(fromFile)]]);
    multiply(spare, x, x);
    multiply(slope, spare, x);
    multiply(out, y, y, [slope]);
    for (const [part, value] of CURVES[curve].b[degree].entries())
      field.subtract(plus(out, part * V), plus(out, part * V), field.constant(value * R));
  });
}

/** Generates the code for both groups. */
function compileCurve(curve: CurveName): { readonly program: Program; readonly layout: Layout } {
  const { Fp, format } = CURVES[curve];
  const { vectorBytes: V, numberBytes, R } = format;
  const field = new Field(Fp.ORDER, format);
  field.assertPackable(Math.max(WEIGHT_MAX, field.bounds.file));
  const reserveBytes = (bytes: number) => field.reserve(Math.ceil(bytes / V));
  const places: MemoryLayout = {
    inverse: field.reserve(),
    point: field.reserve(4),
    spare: field.reserve(4),
    firsts: reserveBytes(4 * BATCH),
    seconds: reserveBytes(4 * BATCH),
    signs: reserveBytes(8 * BATCH),
    slots: reserveBytes((BATCH / LANES + 1) * slotOf(2, format).bytes),
  };
  const [one, plain] = [field.constant(R), field.constant(1n)];
  field.generator.define("multiply", (out, a, b) => field.multiply(out, [[a, b]]));
  // Lets the four SIMD lanes of `a` share one inversion. Each lane of `inverse` gets the product of the other
  // three lanes of `a`, and each lane of `spare` gets the product of all four, which the caller then inverts.
  field.generator.define("merge", (a) => {
    const { inverse, spare } = places;
    field.rotate(spare, a);
    field.rotate(inverse, spare);
    field.multiply(inverse, [[inverse, spare]]);
    field.rotate(spare, spare);
    field.rotate(spare, spare);
    field.multiply(inverse, [[inverse, spare]]);
    field.multiply(spare, [[inverse, a]]);
  });
  // Runs after `merge` and the inversion. If x is the product of all lanes, `spare` holds 1/(x·R). A
  // multiplication divides by R, so the factor R³ gives R/x, the Montgomery form of 1/x. Multiplying that by
  // the product of the other lanes leaves each lane's own inverse in `inverse`.
  field.generator.define("split", () => {
    const { inverse, spare } = places;
    field.multiply(spare, [[spare, field.constant(R ** 3n)]]);
    field.multiply(inverse, [[inverse, spare]]);
  });
  field.generator.define("endomorphism", (listBytes) =>
    field.generator.loop(0, listBytes, LIST_STEP, (offset) => {
      const { point, firsts, seconds } = places;
      field.gather(point, plus(seconds, offset), 2);
      field.multiply(point, [[point, field.constant(CURVES[curve].endomorphism.beta * R)]]);
      field.scatter(point, plus(firsts, offset), 2);
    }),
  );
  // Both groups share these routines, because V8 inlines a call to WebAssembly only if it has a single
  // target.
  for (const name of ["copy", "copyNegated"]) {
    const { generator } = field;
    generator.define(name, (to, from, coordinateBytes) =>
      generator.loop(0, coordinateBytes, numberBytes, (x) => {
        const y = plus(x, coordinateBytes);
        for (let next = 0; next < numberBytes; next += PAIR_BYTES) {
          // With an odd number of limbs, the last pair overlaps the one before it.
          const offset = Math.min(next, numberBytes - PAIR_BYTES);
          generator.store(plus(to, x), offset, load(plus(from, x), offset));
          const limbs = load(plus(from, y), offset);
          generator.store(plus(to, y), offset, name === "copy" ? limbs : negate(limbs));
        }
      }),
    );
  }
  for (const degree of [1, 2] as const) defineGroup(curve, field, degree, places);
  const program = field.compile();
  return { program, layout: { ...places, one, plain, cells: program.free, modulus: field.limbs } };
}

/** Allocates one thread's memory for both groups, with `cellBytes` for the caller's points. */
export function openCurve(curve: CurveName, cellBytes: number): Readonly<Record<Degree, Group>> {
  const { program, layout } = compileOnce(`curve ${curve}`, () => compileCurve(curve));
  const instance = instantiate(program, cellBytes);
  mclWorkspace(curve);
  return { 1: new Group(curve, 1, instance, layout), 2: new Group(curve, 2, instance, layout) };
}

type MemoryLayout = Readonly<
  Record<"inverse" | "point" | "spare" | "firsts" | "seconds" | "signs" | "slots", number>
>;

type Layout = MemoryLayout &
  Readonly<Record<"one" | "plain" | "cells", number>> & {
    readonly modulus: readonly number[];
  };

/**
 * Batched point addition in G1 or G2. In each thread, both groups of a curve use the same WebAssembly memory,
 * so only one can work at a time.
 */
export class Group {
  readonly curve: CurveName;
  readonly degree: Degree;
  readonly doubles: Float64Array;
  readonly point_bytes: number;
  /** The start address of the memory for the caller's points. */
  readonly cells: number;
  /** `addPairs` adds the point at the address `seconds[i]` to the point at the address `firsts[i]`. */
  readonly firsts: Int32Array;
  readonly seconds: Int32Array;
  /** The second point of a pair is added if its entry is 1, and subtracted if it is −1. */
  readonly signs: Float64Array;
  /** `addPairs` sets an entry to 1 if that sum is infinity. */
  readonly vanished = new Uint8Array(BATCH);
  readonly #format: Format;
  readonly #layout: Layout;
  readonly #routine: Instance["routine"];
  readonly #inverted: Uint32Array;
  readonly #slot: ReturnType<typeof slotOf>;
  readonly #run: Readonly<
    Record<
      | "copy"
      | "copyNegated"
      | "prefetch"
      | "chord"
      | "tangent"
      | "accumulate"
      | "accumulateAll"
      | "finishAll"
      | "convert"
      | "multiply"
      | "merge"
      | "split",
      Routine
    >
  >;

  constructor(curve: CurveName, degree: Degree, { doubles, routine }: Instance, layout: Layout) {
    const { format } = CURVES[curve];
    this.curve = curve;
    this.degree = degree;
    this.doubles = doubles;
    this.point_bytes = 2 * degree * format.numberBytes;
    this.cells = layout.cells;
    this.firsts = new Int32Array(doubles.buffer, layout.firsts, BATCH);
    this.seconds = new Int32Array(doubles.buffer, layout.seconds, BATCH);
    this.signs = new Float64Array(doubles.buffer, layout.signs, BATCH);
    this.#format = format;
    this.#layout = layout;
    this.#routine = routine;
    this.#inverted = new Uint32Array(format.words);
    this.#slot = slotOf(degree, format);
    const own = (name: string) => routine(`${name} ${degree}`);
    this.#run = {
      copy: routine("copy"),
      copyNegated: routine("copyNegated"),
      prefetch: own("prefetch"),
      chord: own("chord"),
      tangent: own("tangent"),
      accumulate: own("accumulate"),
      accumulateAll: own("accumulateAll"),
      finishAll: own("finishAll"),
      convert: own("convert"),
      multiply: routine("multiply"),
      merge: routine("merge"),
      split: routine("split"),
    };
  }

  /**
   * For each i below `count`, adds `signs[i]` times the point at `seconds[i]` to the point at `firsts[i]`, in
   * place. With `doubling`, both points of each pair must be the same, and the slope of the tangent is used.
   */
  addPairs(count: number, doubling = false): void {
    const { doubles } = this;
    const { prefetch, chord, tangent, accumulateAll, finishAll } = this.#run;
    const { slots, one } = this.#layout;
    const { bytes, before, rise } = this.#slot;
    const padded = this.#pad(count);
    this.vanished.fill(0, 0, padded);
    doubles.copyWithin((slots + before) / 8, one / 8, (one + this.#format.vectorBytes) / 8);
    const end = slots + (padded / LANES) * bytes;
    prefetch(4 * padded);
    chord(4 * padded);
    for (let slot = slots; doubling && slot < end; slot += bytes) tangent(slot, slot + rise);
    accumulateAll(4 * padded);
    if (this.#hasZero(end + before)) this.#replaceVerticalChords(padded);
    this.#invert(end + before);
    finishAll(4 * padded);
  }

  /** Copies a point between two addresses, and negates it if `sign` is −1. */
  copy(to: number, from: number, sign: number): void {
    if (sign > 0) this.#run.copy(to, from, this.point_bytes >> 1);
    else this.#run.copyNegated(to, from, this.point_bytes >> 1);
  }

  /**
   * For each i below `count`, writes the point (β·x, y) to `firsts[i]`, where (x, y) is the point of G1 at
   * `seconds[i]` and β³ = 1.
   */
  applyEndomorphism(count: number): void {
    this.#routine("endomorphism")(4 * this.#pad(count));
  }

  /**
   * The SIMD code handles four pairs at a time, so this pads the lists with copies of the last pair, which
   * write the same result again.
   */
  #pad(count: number): number {
    const { firsts, seconds, signs } = this;
    const padded = LANES * Math.ceil(count / LANES);
    firsts.fill(firsts[count - 1] ?? 0, count, padded);
    seconds.fill(seconds[count - 1] ?? 0, count, padded);
    signs.fill(signs[count - 1] ?? 0, count, padded);
    return padded;
  }

  #isZero(vector: number, lane: number): boolean {
    return isZero(this.doubles, laneAt(vector, lane), this.#format.limbs);
  }

  #hasZero(vector: number): boolean {
    for (let lane = 0; lane < LANES; lane++) if (this.#isZero(vector, lane)) return true;
    return false;
  }

  /**
   * Handles pairs whose two points have the same x. Such a pair's slope has a zero denominator, which makes
   * the batch's product zero and impossible to invert. We recompute the product, using the tangent's slope
   * for those pairs.
   */
  #replaceVerticalChords(count: number): void {
    const { bytes, before } = this.#slot;
    for (let pair = 0, slot = this.#layout.slots; pair < count; pair += LANES, slot += bytes) {
      this.#run.accumulate(slot);
      for (let lane = 0; lane < LANES; lane++)
        if (this.#isZero(slot + bytes + before, lane)) this.#useTangent(slot, pair, lane);
    }
  }

  /**
   * Writes the inverses of a SIMD vector's four field elements to `inverse`, using a single inversion of
   * their product. We use mcl for that, because it is ten times as fast as exponentiation in our own
   * arithmetic.
   */
  #invert(vector: number): void {
    const { spare, modulus } = this.#layout;
    const inverted = this.#inverted;
    this.#run.merge(vector);
    pack(inverted.fill(0), 0, this.doubles, laneAt(spare, 0), modulus);
    invert(this.curve, inverted);
    for (let lane = 0; lane < LANES; lane++)
      this.#format.unpack(this.doubles, laneAt(spare, lane), inverted, 0);
    this.#run.split();
  }

  /**
   * Handles two points with the same x, whose chord is vertical. Equal points need the slope of the tangent.
   * Opposite points are marked in `vanished`, because their sum is infinity. They get the tangent's slope
   * too, only so that the batch does not have to invert 0.
   */
  #useTangent(slot: number, pair: number, lane: number): void {
    const { doubles, degree } = this;
    const { spare } = this.#layout;
    const rise = slot + this.#slot.rise;
    if (!this.#isZeroModP(rise, lane)) this.vanished[pair + lane] = 1;
    this.#run.tangent(slot, spare);
    for (let i = 0; i < 2 * degree * this.#format.limbs * LANES; i += LANES)
      doubles[laneAt(rise, lane) + i] = doubles[laneAt(spare, lane) + i] ?? 0;
    this.#run.accumulate(slot);
  }

  /**
   * Whether the coordinate in one SIMD lane is 0 modulo p. The test reduces the coordinate in place, by
   * multiplying it by 1.
   */
  #isZeroModP(coordinate: number, lane: number): boolean {
    const V = this.#format.vectorBytes;
    for (let part = coordinate; part < coordinate + this.degree * V; part += V) {
      this.#run.multiply(part, part, this.#layout.one);
      if (!this.#isZero(part, lane)) return false;
    }
    return true;
  }

  /**
   * Converts the points at `indexes` from the zkey format in `words` to our limbs in `out`. It stops at the
   * first point that is not on the curve and returns its index, or returns undefined if all points are valid.
   */
  read(words: Uint32Array, indexes: readonly number[], out: Float64Array): number | undefined {
    const { doubles } = this;
    const { point, spare } = this.#layout;
    const { limbs, words: numberWords, vectorBytes: V, unpack } = this.#format;
    const numbers = 2 * this.degree;
    for (let first = 0; first < indexes.length; first += LANES) {
      const four = indexes.slice(first, first + LANES);
      for (const [lane, index] of four.entries()) {
        for (let n = 0; n < numbers; n++)
          unpack(doubles, laneAt(point + n * V, lane), words, (index * numbers + n) * numberWords);
      }
      this.#run.convert(spare);
      for (let part = spare; part < spare + this.degree * V; part += V)
        this.#run.multiply(part, part, this.#layout.one);
      for (const [lane, index] of four.entries()) {
        if (!this.#isZero(spare, lane) || !this.#isZero(spare + (this.degree - 1) * V, lane)) return index;
        const to = (first + lane) * numbers * limbs;
        for (let i = 0; i < numbers * limbs; i++) out[to + i] = doubles[laneAt(point, lane) + LANES * i] ?? 0;
      }
    }
    return undefined;
  }

  /**
   * Converts the point at the address `cell` out of Montgomery form, and writes it into `words` from index
   * `at`. Those words must be 0.
   */
  write(cell: number, words: Uint32Array, at: number): void {
    const { doubles } = this;
    const { spare, plain, modulus } = this.#layout;
    const { limbs, words: numberWords } = this.#format;
    const numbers = 2 * this.degree;
    for (let i = 0; i < numbers * limbs; i++)
      doubles[laneAt(spare, Math.floor(i / limbs)) + LANES * (i % limbs)] = doubles[cell / 8 + i] ?? 0;
    this.#run.multiply(spare, spare, plain);
    for (let n = 0; n < numbers; n++) pack(words, at + n * numberWords, doubles, laneAt(spare, n), modulus);
  }
}

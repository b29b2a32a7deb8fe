// The points of G1 and G2 in a thread's WebAssembly memory, and the code that adds, copies and converts them.
//
// In memory, a point is x and then y, each with `degree` consecutive field elements. These are in Montgomery
// form, and are reduced like the result of a multiplication (weight 1 in bounds.ts). The point at infinity
// is never stored. No point has y = 0, even outside the subgroups, because all four groups of curve points
// have an odd order.

import type { CurveName } from "../files/binary-files.ts";
import { Adder, type Kernel } from "./adder.ts";
import { type AdditionLayout, coordinatesOf, defineAdditions, slotOf } from "./addition-code.ts";
import { CURVES, type Degree } from "./curve-parameters.ts";
import { Field, PAIR_BYTES } from "./field.ts";
import {
  type Instance,
  instantiate,
  load,
  loadAddress,
  negate,
  type Program,
  plus,
  type Routine,
} from "./generator.ts";
import { ifmaKernel } from "./ifma/additions.ts";
import { IFMA_BYTES } from "./ifma/field.ts";
import { usesIfma } from "./ifma/switch.ts";
import { REACH } from "./ifma/x64-generator.ts";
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

/** Generates the WebAssembly routines for G1 or G2. */
function defineGroup(curve: CurveName, field: Field, degree: Degree, layout: MemoryLayout): void {
  const { vectorBytes: V, numberBytes, R, fromFile } = field.format;
  const { point, firsts } = layout;
  const { generator } = field;
  const { multiply } = coordinatesOf(field, degree);
  const [cube, spare] = [field.reserve(degree), field.reserve(degree)];
  const [x, y] = [point, point + degree * V];
  defineAdditions(field, degree, layout);
  const pointBytes = 2 * degree * numberBytes;
  // Pulls the first point of each pair into the CPU's cache by reading it, because WebAssembly has no
  // prefetch instruction. Unlike `chord`, this loop is short enough to have many cache misses in flight. The
  // stores only keep V8 from removing the loads.
  generator.define(`prefetch ${degree}`, (listBytes) =>
    generator.loop(firsts, plus(firsts, listBytes), 4, (entry) => {
      const first = generator.keepAddress(loadAddress(entry, 0));
      for (const offset of [0, pointBytes - PAIR_BYTES]) generator.store(spare, offset, load(first, offset));
    }),
  );
  // Converts `point` from the Montgomery form of key files to ours. `out` gets y² − x³ − b, which is 0 on the
  // curve.
  generator.define(`convert ${degree}`, (out) => {
    for (const part of range(2 * degree))
      field.multiply(x + part * V, [[x + part * V, field.constant(fromFile)]]);
    multiply(spare, x, x);
    multiply(cube, spare, x);
    multiply(out, y, y, [cube]);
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
    slots: reserveBytes((BATCH / LANES + 1) * slotOf(2, V).bytes),
    ifma: reserveBytes(IFMA_BYTES),
  };
  const [one, plain] = [field.constant(R), field.constant(1n)];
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
  const instance = instantiate(program, cellBytes + REACH);
  mclWorkspace(curve);
  const wasm = wasmKernel(curve, instance, layout);
  let ifma: Kernel | undefined;
  function kernel(): Kernel {
    if (!usesIfma()) return wasm;
    ifma ??= ifmaKernel(curve, instance.doubles, layout, wasm);
    return ifma;
  }
  const groupOf = (degree: Degree) => new Group(curve, degree, instance, layout, kernel);
  return { 1: groupOf(1), 2: groupOf(2) };
}

function wasmKernel(curve: CurveName, { doubles, routine }: Instance, layout: Layout): Kernel {
  const { limbs, words, vectorBytes, unpack } = CURVES[curve].format;
  const { slots, one, spare, modulus } = layout;
  const [merge, split] = [routine("merge"), routine("split")];
  const inverted = new Uint32Array(words);
  return {
    lanes: LANES,
    vectorBytes,
    slots,
    one,
    spare,
    routine,
    prefetch: (degree) => routine(`prefetch ${degree}`),
    zeroLanes(vector) {
      let lanes = 0;
      for (let lane = 0; lane < LANES; lane++)
        lanes |= Number(isZero(doubles, laneAt(vector, lane), limbs)) << lane;
      return lanes;
    },
    // The lanes share one inversion. We use mcl for it, because that is ten times as fast as exponentiation in
    // our own arithmetic.
    invert(vector) {
      merge(vector);
      pack(inverted.fill(0), 0, doubles, laneAt(spare, 0), modulus);
      invert(curve, inverted);
      for (let lane = 0; lane < LANES; lane++) unpack(doubles, laneAt(spare, lane), inverted, 0);
      split();
    },
  };
}

type MemoryLayout = AdditionLayout & Readonly<Record<"spare" | "ifma", number>>;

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
  readonly #kernel: () => Kernel;
  #adder: Adder | undefined;
  readonly #run: Readonly<Record<"copy" | "copyNegated" | "convert" | "multiply", Routine>>;

  constructor(
    curve: CurveName,
    degree: Degree,
    { doubles, routine }: Instance,
    layout: Layout,
    kernel: () => Kernel,
  ) {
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
    this.#kernel = kernel;
    this.#run = {
      copy: routine("copy"),
      copyNegated: routine("copyNegated"),
      convert: routine(`convert ${degree}`),
      multiply: routine("multiply"),
    };
  }

  /**
   * For each i below `count`, adds `signs[i]` times the point at `seconds[i]` to the point at `firsts[i]`, in
   * place. With `doubling`, both points of each pair must be the same, and the slope of the tangent is used.
   */
  addPairs(count: number, doubling = false): void {
    const kernel = this.#kernel();
    if (this.#adder?.kernel !== kernel) this.#adder = new Adder(kernel, this);
    this.#adder.add(this.#pad(count, kernel.lanes), doubling);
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
    this.#routine("endomorphism")(4 * this.#pad(count, LANES));
  }

  /**
   * The SIMD code handles one pair in each lane, so this pads the lists with copies of the last pair, which
   * write the same result again.
   */
  #pad(count: number, lanes: number): number {
    const { firsts, seconds, signs } = this;
    const padded = lanes * Math.ceil(count / lanes);
    firsts.fill(firsts[count - 1] ?? 0, count, padded);
    seconds.fill(seconds[count - 1] ?? 0, count, padded);
    signs.fill(signs[count - 1] ?? 0, count, padded);
    return padded;
  }

  #isZero(vector: number, lane: number): boolean {
    return isZero(this.doubles, laneAt(vector, lane), this.#format.limbs);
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

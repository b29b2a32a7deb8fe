// The operations of ../field.ts on vectors of eight field elements, as x64 code for AVX-512 IFMA. Its two
// instructions add the low or the high 52 bits of a product of two unsigned 52-bit numbers to a 64-bit lane.
//
// Within a vector, an element has N signed limbs in 64-bit integers, which are 52 bits apart. It is converted
// from and to the 44-bit limbs of ../limbs.ts when it enters or leaves a vector, and has the same Montgomery
// factor R. So keys, buckets and cached files don't depend on the kernel.
//
// Reduction is lazy. An element has the WEIGHT w if its value doesn't exceed 2w·p in magnitude, and no limb
// exceeds w·2^58.
//
// 1. A constant and an element of weight 1 in ../bounds.ts have weight 1. So has a sum of products, of which
//    `multiply` accepts at most two.
// 2. Adding and subtracting add the weights, which also goes for the subtrahends of `multiply`.
// 3. No element's weight may exceed WEIGHT_MAX. Whatever leaves a vector is reduced, and then is packable.
//
// A multiplication adds OFFSET·p to each factor, and propagates its carries. The factor then lies between 0 and
// 2·OFFSET·p, which must fit into N limbs. Montgomery's S steps divide by 2^(52·S), so one factor is first
// multiplied by 2^(52·S)/R. A column sums at most 4·N halves of products, 2·S of the reduction and a carry,
// which stay below 2^58. We subtract p from the result, which is then between −p and (2·OFFSET·p)²/R
// for each product.

import type { Product, VectorField } from "../field.ts";
import type { Address, Code } from "../generator.ts";
import { type Format, LANES, LIMB_BITS, range } from "../limbs.ts";
import {
  type MachineCode,
  type Pointer,
  type Source,
  type Value,
  VECTOR_BYTES,
  X64Generator,
} from "./x64-generator.ts";

const BITS = 52;
const MASK = (1n << BigInt(BITS)) - 1n;
const WEIGHT_MAX = 8;
const OFFSET = BigInt(2 * WEIGHT_MAX);
const PRODUCTS_MAX = 2;
/** The size of the memory for a program's constants and scratch vectors. It exceeds REACH. */
export const IFMA_BYTES = 16_384;
/** The truth table of `vpternlogq` that takes a bit from its second source where the third has a 1. */
const SELECT = 0xd8;
/** `gather` prefetches the points that are this far ahead in its list. */
const PREFETCH_LIST_BYTES = 64;

/** Splits a number into unsigned limbs. The last one takes the rest. */
const limbsOf = (value: bigint, count: number): bigint[] =>
  range(count).map((i) => (value >> BigInt(BITS * i)) & (i < count - 1 ? MASK : -1n));

function at<Item>(items: readonly Item[], index: number): Item {
  const item = items[index];
  if (item === undefined) throw new RangeError(`there is no limb ${index}`);
  return item;
}

/** Machine code, and the numbers that it expects in memory, by address. It can be sent to another thread. */
export interface IfmaProgram extends MachineCode {
  readonly constants: ReadonlyMap<number, BigInt64Array>;
}

export class IfmaField implements VectorField {
  readonly generator = new X64Generator();
  readonly lanes = 8;
  readonly vectorBytes: number;
  readonly #constants = new Map<number, BigInt64Array>();
  readonly #order: bigint;
  readonly #format: Format;
  /** N and S in the file's header. */
  readonly #limbs: number;
  readonly #steps: number;
  /** The number of products whose sum has weight 1. */
  readonly #productsMax: number;
  readonly #numbers = new Map<bigint, Source>();
  readonly #end: number;
  #reserved: number;

  /** The field keeps its constants and scratch vectors in IFMA_BYTES bytes from the address `start`. */
  constructor(order: bigint, format: Format, start: number) {
    const factorMax = 2n * OFFSET * order;
    this.#order = order;
    this.#format = format;
    this.#limbs = Math.ceil(factorMax.toString(2).length / BITS);
    this.#steps = Math.ceil((LIMB_BITS * format.limbs) / BITS);
    this.vectorBytes = VECTOR_BYTES * this.#limbs;
    this.#reserved = start;
    this.#end = start + IFMA_BYTES;
    this.#productsMax = Math.min(PRODUCTS_MAX, Number((2n * order * format.R) / factorMax ** 2n));
    const fitsShifted = factorMax < format.R;
    const fitsColumn = 2 * PRODUCTS_MAX * this.#limbs + 2 * this.#steps + 2 <= 2 ** (58 - BITS);
    // The lower limbs of an element are worth at most WEIGHT_MAX·2^7 units of the top one, which `#reduceLoosely` ignores.
    const isEstimateClose = order >> BigInt(BITS * (this.#limbs - 1)) > BigInt(4 * WEIGHT_MAX * 2 ** 7);
    if (!fitsShifted || !fitsColumn || !isEstimateClose)
      throw new RangeError(`${this.#limbs} limbs don't suit the prime ${order}`);
  }

  reserve(vectors = 1): number {
    return this.#reserve(vectors * this.vectorBytes, VECTOR_BYTES);
  }

  constant(value: bigint): number {
    const address = this.reserve();
    const limbs = limbsOf(value % this.#order, this.#limbs);
    this.#constants.set(address, BigInt64Array.from(limbs.flatMap((limb) => Array(this.lanes).fill(limb))));
    return address;
  }

  /** Call this after the last function is defined. */
  compile(): IfmaProgram {
    return { ...this.generator.compile(), constants: this.#constants };
  }

  add(out: Address, a: Address, b: Address): void {
    this.#limbwise("vpaddq")(out, a, b);
  }

  subtract(out: Address, a: Address, b: Address): void {
    this.#limbwise("vpsubq")(out, a, b);
  }

  subtractFromSigned(out: Address, a: Address, signs: Address, b: Address): void {
    this.#define("subtract from signed", (to, left, factors, right) => {
      const negative = this.#op("vpsraq", [factors(0)], 63);
      this.#write(to, (i) => {
        const flipped = this.#op("vpxorq", [negative, left(VECTOR_BYTES * i)]);
        return this.#op("vpsubq", [this.#op("vpsubq", [flipped, negative]), right(VECTOR_BYTES * i)]);
      });
    })(out, a, signs, b);
  }

  multiply(out: Address, products: readonly Product[], subtrahends: readonly Address[] = []): void {
    if (products.length > this.#productsMax) throw new RangeError(`${products.length} products are too many`);
    const shape = products.map(([a, b, sign]) => `${sign ? "-" : "+"}${a === b ? "aa" : "ab"}`).join("");
    const addresses = [out, ...products.flatMap((product) => [product[0], product[1]]), ...subtrahends];
    const body = (result: Pointer, ...rest: Pointer[]) => {
      const columns: Value[] = [];
      for (const [n, [a, b, sign]] of products.entries()) {
        const [left, right] = [at(rest, 2 * n), at(rest, 2 * n + 1)];
        if (n === 0 && a === b && !sign) this.#addSquare(columns, left);
        else this.#addProduct(columns, left, this.#factor(right, 0, sign).toArray());
      }
      const limbs = this.#reduce(columns);
      this.#write(result, (i) =>
        rest
          .slice(2 * products.length)
          .reduce(
            (limb, subtrahend) => this.#op("vpsubq", [limb, subtrahend(VECTOR_BYTES * i)]),
            at(limbs, i),
          ),
      );
    };
    this.#define(`${shape}-${subtrahends.length}`, body, addresses.length)(...addresses);
  }

  gather(vectors: Address, list: Address, count: number): void {
    this.#define(`gather ${count}`, (to, entries) => {
      const rows = this.#rowsOf(entries);
      for (const lane of range(this.lanes))
        this.generator.prefetch(entries(PREFETCH_LIST_BYTES + 4 * lane), count * this.#format.numberBytes);
      const doubles: Value[] = [];
      for (const element of range(count)) {
        while (doubles.length < (element + 1) * this.#format.limbs) {
          // Each register gets two consecutive limbs from four of the arrays.
          const pairs = rows.map(([first, ...others]) =>
            others.reduce(
              (value, row, i) => this.#op("vinserti32x4", [value, row(8 * doubles.length)], i + 1),
              this.#op("vbroadcasti32x4", [(first as Pointer)(8 * doubles.length)]),
            ),
          );
          doubles.push(this.#op("vpunpcklqdq", pairs), this.#op("vpunpckhqdq", pairs));
        }
        const limbs = this.#enter(
          doubles.slice(element * this.#format.limbs, (element + 1) * this.#format.limbs),
        );
        this.#write(
          (offset) => to(element * this.vectorBytes + offset),
          (i) => at(limbs, i),
        );
      }
    })(vectors, list);
  }

  scatter(vectors: Address, list: Address, count: number): void {
    this.#define(`scatter ${count}`, (from, entries) => {
      const rows = this.#rowsOf(entries);
      const doubles: Value[] = [];
      for (let element = 0, stored = 0; element < count; element++) {
        doubles.push(...this.#leave((offset) => from(element * this.vectorBytes + offset)));
        for (; stored + 2 <= doubles.length; stored += 2) {
          for (const [parity, mnemonic] of (["vpunpcklqdq", "vpunpckhqdq"] as const).entries()) {
            const pairs = this.#op(mnemonic, doubles.slice(stored, stored + 2));
            for (const [i, row] of at(rows, parity).entries())
              this.generator.store("vextracti32x4", row(8 * stored), pairs, i);
          }
        }
      }
    })(vectors, list);
  }

  /** Joins two of ../field.ts's vectors of four elements into one, and reduces it. Their weight may be up to 31. */
  join(out: Address, low: Address, high: Address): void {
    this.#define("join", (to, first, second) => {
      const doubles = range(this.#format.limbs).map((i) =>
        this.#op(
          "vinserti64x4",
          [this.#op("vbroadcasti64x4", [first(8 * LANES * i)]), second(8 * LANES * i)],
          1,
        ),
      );
      const limbs = this.#reduceLoosely(this.#enter(doubles)).toArray();
      this.#write(to, (i) => at(limbs, i));
    })(out, low, high);
  }

  /** The reverse of `join`. */
  split(low: Address, high: Address, vector: Address): void {
    this.#define("split", (first, second, from) => {
      for (const [i, doubles] of this.#leave(from).entries()) {
        for (const [half, to] of [first, second].entries())
          this.generator.store("vextracti64x4", to(8 * LANES * i), doubles, half);
      }
    })(low, high, vector);
  }

  #reserve(bytes: number, alignment: number): number {
    const address = alignment * Math.ceil(this.#reserved / alignment);
    this.#reserved = address + bytes;
    if (this.#reserved > this.#end) throw new RangeError("the field's memory is full");
    return address;
  }

  #op(...instruction: Parameters<X64Generator["compute"]>): Value {
    return this.generator.compute(...instruction);
  }

  /** Returns a constant in memory, as an instruction's last source. */
  #number(value: bigint): Source {
    return this.#numbers.getOrInsertComputed(value, () => {
      const address = this.#reserve(8, 8);
      this.#constants.set(address, BigInt64Array.of(value));
      return this.generator.fixed(address);
    });
  }

  /** Returns a constant in a register. */
  #all(value: bigint): Value {
    if (value === 0n) return this.#op("vpxorq", []);
    return this.#op("vpbroadcastq", [{ ...this.#number(value), isBroadcast: false } as Source]);
  }

  #define(name: string, body: (...pointers: Pointer[]) => void, parameters = body.length) {
    const withPointers = (...addresses: Code[]) =>
      body(...addresses.map((each) => this.generator.pointer(each)));
    return this.generator.define(name, withPointers, parameters);
  }

  #write(to: Pointer, limbAt: (index: number) => Value): void {
    for (const i of range(this.#limbs))
      this.generator.store("vmovdqu64 store", to(VECTOR_BYTES * i), limbAt(i));
  }

  #limbwise(mnemonic: "vpaddq" | "vpsubq") {
    return this.#define(mnemonic, (out, a, b) =>
      this.#write(out, (i) =>
        this.#op(mnemonic, [this.#op("vmovdqu64", [a(VECTOR_BYTES * i)]), b(VECTOR_BYTES * i)]),
      ),
    );
  }

  /** Returns pointers to the arrays of the even lanes, and to those of the odd lanes. */
  #rowsOf(entries: Pointer): Pointer[][] {
    return [0, 1].map((parity) => range(4).map((i) => this.generator.pointer(entries(4 * (2 * i + parity)))));
  }

  /**
   * Yields the limbs of (OFFSET·p ± the element)·2^shift. Only their lower 52 bits count, which are all that a
   * multiplication reads. They are generated on demand, to save registers.
   */
  *#factor(element: Pointer, shift: number, sign?: -1): Generator<Value> {
    let below: Value | undefined;
    for (const [i, offset] of limbsOf(OFFSET * this.#order, this.#limbs).entries()) {
      let limb = this.#op(sign ? "vpsubq" : "vpaddq", [this.#all(offset), element(VECTOR_BYTES * i)]);
      if (below) limb = this.#op("vpaddq", [limb, this.#op("vpsraq", [below], BITS)]);
      if (shift === 0) yield limb;
      else {
        const upper = this.#op("vpsllq", [limb], shift);
        const mask = this.#number((1n << BigInt(shift)) - 1n);
        yield below
          ? this.#op("vpternlogq", [upper, this.#op("vpsrlq", [below], BITS - shift), mask], SELECT)
          : upper;
      }
      below = limb;
    }
    if (shift > 0 && this.#steps > this.#limbs && below) yield this.#op("vpsrlq", [below], BITS - shift);
  }

  /** The number of bits by which a product is shifted, so that the reduction divides it by R. */
  get #shift(): number {
    return BITS * this.#steps - LIMB_BITS * this.#format.limbs;
  }

  /** Adds one half of a product of two limbs to a column. The columns above the result can only get 0. */
  #addHalf(columns: Value[], column: number, half: "vpmadd52luq" | "vpmadd52huq", a: Value, b: Source): void {
    if (column < this.#steps + this.#limbs)
      columns[column] = this.#op(half, [columns[column] ?? this.#all(0n), a, b]);
  }

  /** Adds a limb times a row of limbs, whose first product belongs to the column `first`. */
  #addRow(columns: Value[], first: number, limb: Value, row: readonly Source[]): void {
    for (const [j, other] of row.entries()) this.#addHalf(columns, first + j, "vpmadd52luq", limb, other);
    for (const [j, other] of row.entries()) this.#addHalf(columns, first + j + 1, "vpmadd52huq", limb, other);
  }

  #addProduct(columns: Value[], left: Pointer, right: readonly Source[]): void {
    let column = 0;
    for (const limb of this.#factor(left, this.#shift)) this.#addRow(columns, column++, limb, right);
  }

  /** Computes each product of two different limbs only once. The columns must be empty, because they are doubled. */
  #addSquare(columns: Value[], element: Pointer): void {
    const limbs = this.#factor(element, this.#shift / 2).toArray();
    for (const [i, limb] of limbs.entries()) this.#addRow(columns, 2 * i + 1, limb, limbs.slice(i + 1));
    for (const [i, column] of columns.entries())
      if (column) columns[i] = this.#op("vpaddq", [column, column]);
    for (const [i, limb] of limbs.entries()) this.#addRow(columns, 2 * i, limb, [limb]);
  }

  /** Montgomery's reduction. Each step adds the multiple of p that makes the lowest column a multiple of 2^52. */
  #reduce(columns: Value[]): Value[] {
    const p = limbsOf(this.#order, this.#limbs).map((limb) => this.#number(limb));
    // Computes −1/p modulo 2^52 by Newton's method.
    const inverse = this.#number(range(6).reduce((x) => (x * (2n + this.#order * x)) & MASK, 1n));
    for (const step of range(this.#steps)) {
      const lowest = at(columns, step);
      const multiple = this.#op("vpmadd52luq", [this.#all(0n), lowest, inverse]);
      // The multiple of p rounds this column up, so its carry doesn't have to wait for the multiplication.
      const carry = this.#op("vpsrlq", [this.#op("vpaddq", [lowest, this.#number(MASK)])], BITS);
      columns[step + 1] = this.#op("vpaddq", [at(columns, step + 1), carry]);
      this.#addHalf(columns, step + 1, "vpmadd52huq", multiple, at(p, 0));
      this.#addRow(columns, step + 1, multiple, p.slice(1));
    }
    return p.map((limb, i) => this.#op("vpsubq", [at(columns, this.#steps + i), limb]));
  }

  /** Regroups signed limbs that are `from` bits apart into `count` limbs that are `to` bits apart. */
  #regroup(limbs: Iterable<Value>, from: number, to: number, count: number): Value[] {
    const sums: Value[] = [];
    const add = (index: number, value: Value) => {
      sums[index] = sums[index] ? this.#op("vpaddq", [sums[index], value]) : value;
    };
    let position = 0;
    for (const limb of limbs) {
      const index = Math.min(Math.floor(position / to), count - 1);
      const shift = position - to * index;
      const shifted = shift === 0 ? limb : this.#op("vpsllq", [limb], shift);
      // A limb stays whole if that leaves it below the size of the new ones, or if there is no higher one.
      if (index === count - 1 || from + shift <= to) add(index, shifted);
      else {
        add(index, this.#op("vpandq", [shifted, this.#number((1n << BigInt(to)) - 1n)]));
        add(index + 1, this.#op("vpsraq", [limb], to - shift));
      }
      position += from;
    }
    return sums;
  }

  /** Converts limbs in doubles. */
  #enter(doubles: readonly Value[]): Value[] {
    const integers = doubles.values().map((limb) => this.#op("vcvtpd2qq", [limb]));
    return this.#regroup(integers, LIMB_BITS, BITS, this.#limbs);
  }

  /** Subtracts the multiple of p that the top limb suggests, which leaves less than 0.8·p in magnitude. */
  *#reduceLoosely(limbs: readonly Source[]): Generator<Value> {
    const top = this.#limbs - 1;
    const [share = 0n] = new BigInt64Array(Float64Array.of(2 ** (BITS * top) / Number(this.#order)).buffer);
    const estimate = this.#op("vmulpd", [this.#op("vcvtqq2pd", [at(limbs, top)]), this.#number(share)]);
    const multiple = this.#op("vcvtpd2qq", [estimate]);
    for (const [i, limb] of limbsOf(this.#order, this.#limbs).entries())
      yield this.#op("vpaddq", [this.#op("vpmullq", [multiple, this.#number(-limb)]), at(limbs, i)]);
  }

  /** Reduces a vector, and converts it to limbs in doubles. */
  #leave(from: Pointer): Value[] {
    const reduced = this.#reduceLoosely(range(this.#limbs).map((i) => from(VECTOR_BYTES * i)));
    // Each limb is raised by half its range before the carry is taken, and lowered again afterward.
    const [half, mask] = [1n << BigInt(LIMB_BITS - 1), (1n << BigInt(LIMB_BITS)) - 1n];
    let carry: Value | undefined;
    return this.#regroup(reduced, BITS, LIMB_BITS, this.#format.limbs).map((sum, i) => {
      if (i === this.#format.limbs - 1)
        return this.#op("vcvtqq2pd", [this.#op("vpaddq", [sum, carry as Value])]);
      let raised = this.#op("vpaddq", [sum, this.#number(half)]);
      if (carry) raised = this.#op("vpaddq", [raised, carry]);
      carry = this.#op("vpsraq", [raised], LIMB_BITS);
      const limb = this.#op("vpsubq", [this.#op("vpandq", [raised, this.#number(mask)]), this.#number(half)]);
      return this.#op("vcvtqq2pd", [limb]);
    });
  }
}

// Arithmetic modulo a prime p, on vectors of four field elements, as generated WebAssembly.
//
// Multiplication is Montgomery's with R = 2^(44·L) for L limbs, column by column (Koç, Acar and Kaliski 1996,
// "finely integrated product scanning"). Two fused multiply-adds give the high and the low half of a product
// of limbs exactly (Emmart, Zheng and Weems 2018).
//
// The reduction must make the lower L columns 0. Each step of Montgomery's method waits for the one before
// it, which leaves the processor idle, so only the last two of them are cleared that way. The first F = L − 2
// columns are FOLDED: the limb t of column k is removed, and t·c is added from column F on, where c =
// 2^(44·(k − F)) modulo p. That keeps the residue, and no fold waits for the products of another.
//
// Reduction is lazy. bounds.ts defines the weight of an element, and derives its limits for each field. Code
// that uses a field states its largest weights with `assertExact` and `assertPackable`.

import { type Bounds, boundsOf, PRODUCTS_MAX } from "./bounds.ts";
import {
  type Address,
  add,
  type Code,
  type ControlFlow,
  Generator,
  load,
  loadAddress,
  multiplyAdd,
  multiplySubtract,
  type Program,
  pick,
  subtract,
  times,
} from "./generator.ts";
import { type Format, LANES, LIMB_BITS, limbsOf, RADIX, range, writeVector } from "./limbs.ts";

/**
 * Adding this constant rounds a sum to a multiple of 2^44, because the doubles between 2^96 and 2^97 are that
 * far apart.
 */
const ROUNDER = 3 * 2 ** 95;
/**
 * A WebAssembly SIMD instruction works on two doubles, so a vector of four field elements is processed in two
 * halves. The code for the halves is interleaved, so that V8 can fuse each pair of instructions into one AVX2
 * instruction.
 */
const HALVES = [0, 1];
export const PAIR_BYTES = 16;

/**
 * A product of two factors. If `sign` is −1, the product is subtracted instead of added. If both factors have
 * the same address, we generate cheaper squaring code.
 */
export type Product = readonly [Address, Address, sign?: -1];

const offsetOf = (limb: number, half: number): number => PAIR_BYTES * (2 * limb + half);
const limbAt = (vector: Address, limb: number, half: number): Code => load(vector, offsetOf(limb, half));

/**
 * One column of a schoolbook multiplication. Its limb products so far add up to `high` − ROUNDER + `low`,
 * where `high` is rounded to a multiple of 2^44, and `low` collects the rounding errors.
 */
interface Column {
  high: Code;
  low: Code | undefined;
}

/**
 * Generates the code that adds one product of two limbs to its column of a multiplication. That code must
 * come after the code that computes the first `needs` multipliers of the reduction.
 */
interface Step {
  readonly needs: number;
  readonly run: (half: Half) => void;
}

/**
 * Each multiply-add in a column of a multiplication depends on the previous one. This many columns are
 * interleaved to hide that latency.
 */
const OPEN_COLUMNS = 2;

/**
 * The code generator's state for one half of a Montgomery multiplication. Each half covers two of a vector's
 * four field elements.
 */
interface Half {
  readonly index: number;
  /** The sum of the current column is `high` − ROUNDER + `low` + `carry`. */
  high: Code;
  low: Code | undefined;
  carry?: Code;
  readonly columns: Column[];
  /**
   * The reduction's multiplier for each of the lower L columns. For a folded column, it is the column's
   * limb. Otherwise, it is the factor q for which adding q·p clears the column.
   */
  readonly multipliers: Code[];
  /** ROUNDER, which is loaded once for the whole multiplication. */
  readonly rounder: Code;
  /**
   * The integer k ≈ s/p, where s is the sum of the subtrahends. We subtract s − k·p instead of s to keep the
   * result small.
   */
  excess?: Code;
}

/** The operations that the WebAssembly kernel and the IFMA kernel both have. */
export interface VectorField
  extends Pick<
    Field,
    "reserve" | "add" | "subtract" | "subtractFromSigned" | "multiply" | "gather" | "scatter"
  > {
  readonly generator: ControlFlow;
  readonly lanes: number;
  readonly vectorBytes: number;
}

/**
 * Generates WebAssembly for field arithmetic. Each operation appends code to the function that `generator` is
 * currently defining. An operation's result may overwrite one of its arguments.
 */
export class Field {
  readonly generator = new Generator();
  readonly lanes = LANES;
  readonly vectorBytes: number;
  readonly order: bigint;
  readonly format: Format;
  readonly bounds: Bounds;
  /** The limbs of p. */
  readonly limbs: readonly number[];
  /** The number of columns that the reduction folds. Folding one more could make a result exceed p. */
  readonly #folded: number;
  /** −1/p modulo 2^44 */
  readonly #inverse: number;
  /** For each folded column k, the limbs of 2^(44·(k − F)) modulo p. */
  readonly #folds: readonly (readonly number[])[];
  /** The next free address. We skip the start of memory, so that address 0 can serve as a null pointer. */
  #reserved: number;
  readonly #doubles = new Map<number, number>();
  readonly #constants = new Map<bigint, number>();
  /**
   * A base address for constants. It is 0, but is read from memory so that V8 cannot see its value. V8 does
   * not reorder a load from a constant address with one from a variable address, and that would keep it from
   * fusing pairs of 128-bit instructions into AVX2 instructions.
   */
  #origin: Code = [];

  constructor(order: bigint, format: Format) {
    this.vectorBytes = format.vectorBytes;
    this.order = order;
    this.format = format;
    this.bounds = boundsOf(order, format);
    this.limbs = limbsOf(order, format.limbs);
    this.#folded = format.limbs - 2;
    this.#reserved = format.vectorBytes;
    // Computes −1/p modulo 2^44 by Newton's method. Each step doubles the number of correct bits.
    const inverse = range(6).reduce((x) => BigInt.asIntN(LIMB_BITS, x * (2n + order * x)), 1n);
    this.#inverse = Number(inverse);
    const radixInverse = (inverse * order + 1n) >> BigInt(LIMB_BITS);
    this.#folds = range(this.#folded).map((k) =>
      limbsOf(radixInverse ** BigInt(this.#folded - k) % order, format.limbs),
    );
  }

  /** Throws unless a multiplication of this weight is exact. */
  assertExact(weight: number): void {
    this.#assertWithin("exact", weight);
  }

  /** Throws unless the result of a multiplication of this weight is packable. */
  assertPackable(weight: number): void {
    this.#assertWithin("packable", weight);
  }

  #assertWithin(bound: keyof Bounds, weight: number): void {
    if (weight > this.bounds[bound])
      throw new RangeError(`a multiplication of weight ${weight} isn't ${bound} modulo ${this.order}`);
  }

  /** Reserves WebAssembly memory for this many vectors of four field elements, and returns its address. */
  reserve(vectors = 1): number {
    this.#reserved += vectors * this.format.vectorBytes;
    return this.#reserved - vectors * this.format.vectorBytes;
  }

  /** Returns the address of a constant vector whose four field elements all have this value. */
  constant(value: bigint): number {
    return this.#constants.getOrInsertComputed(value, () => this.reserve());
  }

  /** Compiles the module. Call this after the last function is defined. */
  compile(): Program {
    const constants = new Map<number, Float64Array>();
    for (const [value, address] of this.#doubles) constants.set(address, new Float64Array(LANES).fill(value));
    for (const [value, address] of this.#constants) {
      const vector = new Float64Array(LANES * this.format.limbs);
      writeVector(vector, 0, () => value % this.order, this.format.limbs);
      constants.set(address, vector);
    }
    return { module: this.generator.compile(), constants, free: this.#reserved };
  }

  add(out: Address, a: Address, b: Address): void {
    this.#limbwise("add", add)(out, a, b);
  }

  subtract(out: Address, a: Address, b: Address): void {
    this.#limbwise("subtract", subtract)(out, a, b);
  }

  /**
   * out = a·signs − b. `signs` is the address of four doubles, which are 1 or −1: one for each field element
   * of the vector `a`.
   */
  subtractFromSigned(out: Address, a: Address, signs: Address, b: Address): void {
    this.generator.define("subtract from signed", (to, left, factors, right) => {
      const sign = HALVES.map((half) => this.generator.keep(limbAt(factors, 0, half)));
      for (const limb of range(this.format.limbs)) {
        const signed = (half: number) => times(limbAt(left, limb, half), sign[half] ?? []);
        this.#store(
          to,
          limb,
          HALVES.map((half) => subtract(signed(half), limbAt(right, limb, half))),
        );
      }
    })(out, a, signs, b);
  }

  /** out = (the sum of at most four products) / R − (the sum of the subtrahends) */
  multiply(out: Address, products: readonly Product[], subtrahends: readonly Address[] = []): void {
    if (products.length > PRODUCTS_MAX) throw new RangeError(`${products.length} products are too many`);
    const shape = products.map(([a, b, sign]) => `${sign ? "-" : "+"}${a === b ? "aa" : "ab"}`).join("");
    const addresses = [out, ...products.flatMap((product) => [product[0], product[1]]), ...subtrahends];
    const body = (result: Code, ...rest: Code[]) => {
      const factors = products.map(([a, b, sign]): Product => {
        const [first = [], second = []] = rest.splice(0, 2);
        return sign ? [first, a === b ? first : second, sign] : [first, a === b ? first : second];
      });
      this.#montgomery(factors, rest, (limb, values) => this.#store(result, limb, values));
    };
    this.generator.define(`${shape}-${subtrahends.length}`, body, addresses.length)(...addresses);
  }

  /**
   * Emits an in-place FFT butterfly: x, y = x + y·factor/R, x − y·factor/R. The results aren't reduced, so
   * their weight (the bound on their size) is the weight of x plus 1.
   */
  butterfly(x: Address, y: Address, factor: Address): void {
    const { generator } = this;
    this.#montgomery([[y, factor]], [], (limb, values) => {
      const lefts = HALVES.map((half) => generator.keep(limbAt(x, limb, half)));
      const both = (operation: typeof add) => lefts.map((left, half) => operation(left, values[half] ?? []));
      this.#store(x, limb, both(add));
      this.#store(y, limb, both(subtract));
    });
  }

  /** Rotates the four field elements of a vector: element i of `out` gets element (i + 1) mod 4 of `a`. */
  rotate(out: Address, a: Address): void {
    const { generator } = this;
    generator.define("rotate", (to, from) => {
      for (const limb of range(this.format.limbs)) {
        const [left, right] = [generator.keep(limbAt(from, limb, 0)), generator.keep(limbAt(from, limb, 1))];
        generator.store(to, offsetOf(limb, 0), pick(left, right, 1, 2));
        generator.store(to, offsetOf(limb, 1), pick(left, right, 3, 0));
      }
    })(out, a);
  }

  /**
   * Transposes four arrays of `count` field elements into `count` vectors. `list` holds the addresses of the
   * arrays. `count` must be even, because limbs are moved in pairs.
   */
  gather(vectors: Address, list: Address, count: number): void {
    const { generator } = this;
    generator.define(`gather ${count}`, (to, addresses) =>
      this.#eachSquare(addresses, count, (left, right, limb, half) => {
        const [a, b] = [generator.keep(load(left, 8 * limb)), generator.keep(load(right, 8 * limb))];
        generator.store(to, offsetOf(limb, half), pick(a, b, 0, 2));
        generator.store(to, offsetOf(limb + 1, half), pick(a, b, 1, 3));
      }),
    )(vectors, list);
  }

  /**
   * Transposes `count` vectors back into four arrays of `count` field elements, the reverse of `gather`.
   * `list` holds the arrays' addresses.
   */
  scatter(vectors: Address, list: Address, count: number): void {
    const { generator } = this;
    generator.define(`scatter ${count}`, (from, addresses) =>
      this.#eachSquare(addresses, count, (left, right, limb, half) => {
        const a = generator.keep(limbAt(from, limb, half));
        const b = generator.keep(limbAt(from, limb + 1, half));
        generator.store(left, 8 * limb, pick(a, b, 0, 2));
        generator.store(right, 8 * limb, pick(a, b, 1, 3));
      }),
    )(vectors, list);
  }

  /**
   * Calls `visit` for each 2×2 block of doubles to transpose. A block consists of two limbs from each of two
   * arrays.
   */
  #eachSquare(
    list: Code,
    count: number,
    visit: (left: Code, right: Code, limb: number, half: number) => void,
  ) {
    const rows = range(LANES).map((lane) => this.generator.keepAddress(loadAddress(list, 4 * lane)));
    for (const half of HALVES) {
      const [left = [], right = []] = rows.slice(2 * half);
      for (let limb = 0; limb < count * this.format.limbs; limb += 2) visit(left, right, limb, half);
    }
  }

  #limbwise(name: string, operation: typeof add) {
    return this.generator.define(name, (out, a, b) => {
      for (const limb of range(this.format.limbs)) {
        this.#store(
          out,
          limb,
          HALVES.map((half) => operation(limbAt(a, limb, half), limbAt(b, limb, half))),
        );
      }
    });
  }

  /**
   * Stores one limb of a vector with two 128-bit stores. V8 fuses the code that computes them into 256-bit
   * AVX2 instructions only if these stores are adjacent. It makes the best code if the upper half is stored
   * first.
   */
  #store(vector: Address, limb: number, values: readonly Code[]): void {
    const kept = values.map((value) => this.generator.keep(value));
    for (const half of HALVES.toReversed())
      this.generator.store(vector, offsetOf(limb, half), kept[half] ?? []);
  }

  /**
   * Loads a constant from memory. This is faster than an immediate, which V8 would rebuild with several
   * instructions at each use.
   */
  #double(value: number, { index }: Pick<Half, "index">): Code {
    const address = this.#doubles.getOrInsertComputed(value, () => this.reserve());
    return limbAt(this.#origin, address / (2 * PAIR_BYTES), index);
  }

  #modulus(limb: number, half: Half): Code {
    return this.#double(this.limbs[limb] ?? 0, half);
  }

  /**
   * Adds the limb product a·b to a column's sum exactly, or subtracts it if `fused` is `multiplySubtract`.
   * The first fused multiply-add rounds the result into `high`. The second recovers the rounding error, which
   * is added to `low`.
   */
  #addTerm(sum: Column, a: Code, b: Code, fused = multiplyAdd): void {
    const { generator } = this;
    const [x, y] = [generator.keep(a), generator.keep(b)];
    const high = generator.keep(fused(x, y, sum.high));
    const lost = fused(x, y, subtract(sum.high, high));
    sum.low = generator.keep(sum.low === undefined ? lost : add(sum.low, lost));
    sum.high = high;
  }

  /**
   * Returns the steps that generate the code for one column of a multiplication. Each step adds one product
   * of two limbs. The factors' terms come first. The terms of the reduction follow, in the order in which
   * their multipliers become known.
   */
  #stepsOf(products: readonly Product[], column: number): Step[] {
    const sumOf = (half: Half) => (half.columns[column] ??= { high: half.rounder, low: undefined });
    const indexes = range(this.format.limbs).filter((i) => i <= column && column - i < this.format.limbs);
    const own = products.flatMap(([a, b, sign]) =>
      indexes
        .filter((i) => a !== b || 2 * i <= column)
        .map((i) => ({
          needs: 0,
          run: (half: Half) => {
            const x = this.generator.keep(limbAt(a, i, half.index));
            const factor = a === b && 2 * i < column ? add(x, x) : x;
            this.#addTerm(
              sumOf(half),
              factor,
              limbAt(b, column - i, half.index),
              sign ? multiplySubtract : multiplyAdd,
            );
          },
        })),
    );
    const reducing = range(Math.min(column, this.format.limbs)).flatMap((i) => {
      const constant = i < this.#folded ? this.#folds[i]?.[column - this.#folded] : this.limbs[column - i];
      if (constant === undefined) return [];
      const run = (half: Half) =>
        this.#addTerm(sumOf(half), half.multipliers[i] ?? [], this.#double(constant, half));
      return [{ needs: i + 1, run }];
    });
    return [...own, ...reducing, ...(indexes.length === 0 ? [{ needs: 0, run: sumOf }] : [])];
  }

  /**
   * One step of Montgomery reduction. It chooses the next multiplier q so that adding q·p makes the current
   * column a multiple of 2^44, and carries the whole column into the next one.
   */
  #clearColumn(half: Half, low: Code): void {
    const { generator } = this;
    const { rounder } = half;
    const inverse = generator.keep(this.#double(this.#inverse, half));
    const limb = generator.keep(
      multiplyAdd(low, inverse, subtract(rounder, multiplyAdd(low, inverse, rounder))),
    );
    const sum = add(subtract(half.high, rounder), multiplyAdd(limb, this.#modulus(0, half), low));
    half.multipliers.push(limb);
    half.carry = generator.keep(times(sum, this.#double(1 / RADIX, half)));
  }

  /**
   * Returns one limb of s − k·p, where s is the sum of the `subtrahends`. k is s/p, estimated from the top
   * limbs and rounded to an integer.
   */
  #subtrahend(half: Half, subtrahends: readonly Address[], limb: number): Code {
    const top = this.format.limbs - 1;
    const sum = (i: number) => subtrahends.map((s) => limbAt(s, i, half.index)).reduce((a, b) => add(a, b));
    // Round to an integer by adding and subtracting 3·2^51. We avoid the `nearest` instruction, because V8
    // can't widen it to AVX2.
    const [share, rounder] = [
      this.#double(1 / (this.limbs[top] ?? 1), half),
      this.#double(3 * 2 ** 51, half),
    ];
    half.excess ??= this.generator.keep(subtract(multiplyAdd(sum(top), share, rounder), rounder));
    return multiplySubtract(half.excess, this.#modulus(limb, half), sum(limb));
  }

  /**
   * Generates a Montgomery multiplication. It passes each limb of the result to `write` only after the last
   * read of that limb of the arguments, so the result may overwrite an argument.
   */
  #montgomery(
    products: readonly Product[],
    subtrahends: readonly Address[],
    write: (limb: number, values: readonly Code[]) => void,
  ): void {
    const { generator } = this;
    this.#origin = generator.keepAddress(loadAddress(0, 0));
    const halves = HALVES.map(
      (index): Half => ({
        index,
        high: [],
        low: undefined,
        multipliers: [],
        columns: [],
        rounder: generator.keep(this.#double(ROUNDER, { index })),
      }),
    );
    const steps = range(2 * this.format.limbs).map((column) => this.#stepsOf(products, column));
    for (const column of range(2 * this.format.limbs)) {
      const open = steps.slice(column, column + OPEN_COLUMNS).toReversed();
      while (steps[column]?.length) {
        for (const list of open) {
          const step = (list[0]?.needs ?? Infinity) <= column ? list.shift() : undefined;
          for (const half of halves) step?.run(half);
        }
      }
      for (const half of halves) Object.assign(half, half.columns[column]);
      const limb = column - this.format.limbs;
      const values: Code[] = [];
      for (const half of halves) {
        const sum = [half.low, half.carry].filter((part) => part !== undefined).reduce((a, b) => add(a, b));
        const subtracts = limb >= 0 && subtrahends.length > 0;
        const low = generator.keep(
          subtracts ? subtract(sum, this.#subtrahend(half, subtrahends, limb)) : sum,
        );
        if (column >= this.#folded && limb < 0) this.#clearColumn(half, low);
        else if (limb === this.format.limbs - 1) values.push(low);
        else {
          const rounded = generator.keep(add(half.high, low));
          (column < this.#folded ? half.multipliers : values).push(
            generator.keep(add(low, subtract(half.high, rounded))),
          );
          half.carry = generator.keep(
            multiplyAdd(rounded, this.#double(1 / RADIX, half), this.#double(-ROUNDER / RADIX, half)),
          );
        }
      }
      if (limb >= 0) write(limb, values);
    }
  }
}

// Decodes gnark's binary encoding for BN254, as written by `WriteTo` and `WriteRawTo` (gnark-crypto,
// `ecc/bn254/marshal.go`). Values are returned in gnark's JSON format, and validated later by the JSON
// parsers. Numbers are big-endian, and lists have a four-byte length prefix.

import { bn254 } from "@noble/curves/bn254.js";
import { bytesToField } from "../../encoding/field.ts";
import { Malformed } from "../../verification/malformed.ts";
import type { Fields } from "../circom/protocol.ts";

export const WORD_BYTES = 32;

// The top two bits of a point are flags that identify its encoding.
const FLAG_SHIFT = 254n;
const UNCOMPRESSED = 0n;
const INFINITY = 1n;
const LARGER_Y = 3n;

const { Fp, Fp2 } = bn254.fields;
const isLarger = (y: bigint): boolean => y > Fp.ORDER / 2n;

/** Reads values sequentially from a binary file. Its methods throw `Malformed` on invalid input. */
export class Decoder {
  readonly #bytes: Uint8Array;
  readonly #what: string;
  #offset = 0;
  #rootsLeft: number;

  /**
   * @param what What to call the data in error messages, such as "the proof".
   * @param compressedMax The maximum number of compressed points. Each costs a square root, so callers that
   *   must not block their thread should set this.
   */
  constructor(bytes: Uint8Array, what: string, compressedMax = Number.POSITIVE_INFINITY) {
    this.#bytes = bytes;
    this.#what = what;
    this.#rootsLeft = compressedMax;
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset;
  }

  /** A file doesn't record its curve, so one for another curve looks like a damaged one. */
  refusal(reason: string): Malformed {
    return new Malformed(
      `${this.#what} is not in gnark's binary format for BN254: ${reason}. If it is for Groth16 on BLS12-381, use JSON`,
    );
  }

  take(length: number): Uint8Array {
    if (length > this.remaining) throw this.refusal("it is truncated");
    this.#offset += length;
    return this.#bytes.subarray(this.#offset - length, this.#offset);
  }

  end(): void {
    if (this.remaining > 0)
      throw this.refusal(`it has ${this.remaining} trailing ${this.remaining === 1 ? "byte" : "bytes"}`);
  }

  /**
   * Reads a uint32 or uint64. Values above 2^53 are rounded, which is harmless because they exceed all of our
   * limits anyway.
   */
  integer(length: 4 | 8): number {
    return this.take(length).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  list<Item>(max: number, item: () => Item): Item[] {
    const length = this.integer(4);
    if (length > max) throw this.refusal(`it contains a list of ${length} items, but the limit is ${max}`);
    return Array.from({ length }, item);
  }

  scalar(): string {
    return String(this.#word());
  }

  g1(): Fields {
    const [flag, x] = this.#head();
    if (flag === UNCOMPRESSED) return { X: String(x), Y: this.scalar() };
    if (flag === INFINITY) return this.#infinity([x], { X: "0", Y: "0" });
    const root = this.#root([x], () => Fp.sqrt(Fp.create(x ** 3n + bn254.G1.Point.CURVE().b)));
    return { X: String(x), Y: String(isLarger(root) === (flag === LARGER_Y) ? root : Fp.neg(root)) };
  }

  /** Reads a G2 point. Each coordinate is encoded as A1 followed by A0. */
  g2(): Fields {
    const fields = ({ c0, c1 }: typeof Fp2.ZERO): Fields => ({ A0: String(c0), A1: String(c1) });
    const [flag, c1] = this.#head();
    const x = { c1, c0: this.#word() };
    if (flag === UNCOMPRESSED) return { X: fields(x), Y: fields({ c1: this.#word(), c0: this.#word() }) };
    if (flag === INFINITY) return this.#infinity([x.c0, x.c1], { X: fields(x), Y: fields(x) });
    const root = this.#root([x.c0, x.c1], () =>
      Fp2.sqrt(Fp2.add(Fp2.mul(Fp2.sqr(x), x), bn254.G2.Point.CURVE().b)),
    );
    const larger = isLarger(root.c1 === 0n ? root.c0 : root.c1);
    return { X: fields(x), Y: fields(larger === (flag === LARGER_Y) ? root : Fp2.neg(root)) };
  }

  #word(): bigint {
    return bytesToField(this.take(WORD_BYTES));
  }

  #head(): readonly [flag: bigint, number: bigint] {
    const word = this.#word();
    return [word >> FLAG_SHIFT, BigInt.asUintN(Number(FLAG_SHIFT), word)];
  }

  #infinity(x: readonly bigint[], point: Fields): Fields {
    if (x.every((number) => number === 0n)) return point;
    throw this.refusal("a point is marked as infinity but has a coordinate");
  }

  #root<Root>(x: readonly bigint[], compute: () => Root): Root {
    if (this.#rootsLeft-- === 0) {
      throw new Malformed(
        `${this.#what} has too many compressed points: write it with WriteRawTo or as JSON, or pass the file to \`troika circuits add --gnark\``,
      );
    }
    if (x.some((number) => number >= Fp.ORDER))
      throw this.refusal("a coordinate is not below the field order");
    try {
      return compute();
    } catch {
      throw this.refusal("a compressed point is not on the curve");
    }
  }
}

// The butterflies of a radix-2 FFT on one line of rows in a thread's WebAssembly memory, on either kernel.

import type { CurveName } from "../files/binary-files.ts";
import type { Field } from "./field.ts";
import { type Instance, plus, type Routine } from "./generator.ts";
import { type IfmaFft, ifmaFft, ROUNDS_MAX } from "./ifma/fft.ts";
import { IFMA_BYTES } from "./ifma/field.ts";
import { usesIfma } from "./ifma/switch.ts";
import { SCALAR_VECTOR_BYTES as V } from "./limbs.ts";
import { log2 } from "./roots.ts";

/** A shorter line doesn't repay its conversion for the IFMA kernel. */
const IFMA_ROUNDS_MIN = 3;

/** Round r has 2^r blocks. Returns the address of a block's factor, which must stay valid until the next call. */
type TwiddleOf = (round: number, block: number) => number;

/**
 * Defines the routine that `LineFft` needs, and returns the address of its scratch memory. Reserve the lines
 * before you call this, because the IFMA kernel can't address the last few kilobytes of the memory.
 */
export function defineLineFft(field: Field): number {
  const { generator } = field;
  generator.define("butterflies", (first, distance, twiddle) =>
    generator.loop(first, plus(first, distance), V, (x) =>
      field.butterfly(x, generator.keepAddress(plus(x, distance)), twiddle),
    ),
  );
  return field.reserve(Math.ceil(IFMA_BYTES / V));
}

export class LineFft {
  readonly #butterflies: Routine;
  readonly #openIfma: () => IfmaFft;
  #ifma: IfmaFft | undefined;

  constructor(curve: CurveName, { doubles, routine }: Instance, scratch: number) {
    this.#butterflies = routine("butterflies");
    this.#openIfma = () => ifmaFft(curve, doubles, scratch);
  }

  /**
   * Transforms `count` rows from the address `first` in place, and leaves them in bit-reversed order. Each round
   * adds at most 1 to the elements' weight.
   */
  run(first: number, count: number, rowBytes: number, twiddleOf: TwiddleOf): void {
    const [rounds, bytes] = [log2(count), count * rowBytes];
    // The IFMA kernel works on pairs of vectors, so a row with an odd number leaves it no last round.
    const paired = rounds - ((rowBytes / V) % 2);
    const hasIfma = paired >= IFMA_ROUNDS_MIN && paired <= ROUNDS_MAX && usesIfma();
    if (hasIfma) this.#ifma ??= this.#openIfma();
    const ifma = hasIfma ? this.#ifma : undefined;
    const [butterflies, end] = ifma ? [ifma.butterflies, paired] : [this.#butterflies, rounds];
    // The recursion is depth first, so that the later rounds work in the cache.
    const split = (at: number, round: number, block: number): void => {
      const half = bytes >> (round + 1);
      butterflies(at, half, twiddleOf(round, block));
      if (round + 1 === end) return;
      split(at, round + 1, 2 * block);
      split(at + half, round + 1, 2 * block + 1);
    };
    ifma?.join(first, bytes);
    if (end > 0) split(first, 0, 0);
    ifma?.split(first, bytes);
    for (let block = 0; end < rounds && block < count / 2; block++)
      this.#butterflies(first + 2 * block * rowBytes, rowBytes, twiddleOf(end, block));
  }
}

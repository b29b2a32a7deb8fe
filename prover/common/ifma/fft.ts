// The IFMA kernel for FFTs. Two consecutive vectors of the WebAssembly are joined into one, in place.
//
// A line starts with values below 0.8·p. A twiddle factor is that small too, so each round adds less than 1.1·p
// and 2^57 to a limb, which is more precise than field.ts's weights. After ROUNDS_MAX rounds, the elements still
// have a weight of at most 8.

import type { CurveName } from "../../files/binary-files.ts";
import { CURVES } from "../curve-parameters.ts";
import { plus, type Routine } from "../generator.ts";
import { SCALAR_FORMAT, SCALAR_VECTOR_BYTES as V } from "../limbs.ts";
import { compileOnce } from "../shared-code.ts";
import { IfmaField } from "./field.ts";
import { loadProgram } from "./loader.ts";

export const ROUNDS_MAX = 13;

export interface IfmaFft {
  /** These convert `bytes` bytes from the address `first`, which must be an even number of vectors. */
  readonly join: (first: number, bytes: number) => void;
  readonly split: (first: number, bytes: number) => void;
  /** Like the WebAssembly's routine, whose kind of twiddle factor it takes. */
  readonly butterflies: Routine;
}

export function compileFft(curve: CurveName, scratch: number) {
  const field = new IfmaField(CURVES[curve].Fr.ORDER, SCALAR_FORMAT, scratch);
  const { generator } = field;
  const [factor, product] = [field.reserve(), field.reserve()];
  generator.define("join line", (first, bytes) =>
    generator.loop(first, plus(first, bytes), 2 * V, (at) => field.join(at, at, plus(at, V))),
  );
  generator.define("split line", (first, bytes) =>
    generator.loop(first, plus(first, bytes), 2 * V, (at) => field.split(at, plus(at, V), at)),
  );
  generator.define("butterflies", (first, distance, twiddle) => {
    field.join(factor, twiddle, twiddle);
    generator.loop(first, plus(first, distance), 2 * V, (x) => {
      const y = plus(x, distance);
      field.multiply(product, [[factor, y]]);
      field.subtract(y, x, product);
      field.add(x, x, product);
    });
  });
  return field.compile();
}

/** @param scratch The address of IFMA_BYTES bytes in `memory`. */
export function ifmaFft(curve: CurveName, memory: Float64Array, scratch: number): IfmaFft {
  const program = compileOnce(`ifma fft ${curve} ${scratch}`, () => compileFft(curve, scratch));
  const routine = loadProgram(program, memory);
  return { join: routine("join line"), split: routine("split line"), butterflies: routine("butterflies") };
}

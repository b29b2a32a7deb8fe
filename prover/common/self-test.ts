// Checks one field multiplication when the pool starts. The built-in prover requires relaxed SIMD support in
// Node, and a CPU with a fused multiply-add, which rounds only once.

import { CURVES } from "./curve-parameters.ts";
import { Field } from "./field.ts";
import { instantiate } from "./generator.ts";
import { isZero, LANES, laneAt, range, SCALAR_FORMAT, writeVector } from "./limbs.ts";

/** Returns the reason why the built-in prover can't run on this machine, or undefined if it can. */
export function selfTest(): string | undefined {
  const { Fr } = CURVES.bn128;
  const { R, limbs } = SCALAR_FORMAT;
  const field = new Field(Fr.ORDER, SCALAR_FORMAT);
  const [a, square] = [field.reserve(), field.reserve()];
  field.generator.define("test", () =>
    field.multiply(a, [
      [a, a],
      [square, field.constant(R), -1],
    ]),
  );
  try {
    const { doubles, routine } = instantiate(field.compile());
    const valueIn = (lane: number) => Fr.inv(BigInt(lane + 3));
    writeVector(doubles, a, (lane) => Fr.mul(valueIn(lane), R));
    writeVector(doubles, square, (lane) => Fr.mul(Fr.sqr(valueIn(lane)), R));
    routine("test")();
    const isRight = range(LANES).every((lane) => isZero(doubles, laneAt(a, lane), limbs));
    return isRight ? undefined : "this processor has no fused multiply-add";
  } catch (error) {
    return `this Node cannot run WebAssembly with relaxed SIMD: ${error}`;
  }
}

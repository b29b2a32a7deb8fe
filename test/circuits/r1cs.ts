import { numberToBytesLE } from "@noble/curves/utils.js";
import { curveNamed } from "../../src/proofs/curves/index.ts";

const words = (...values: readonly number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer);

/**
 * Builds an .r1cs file whose header has one output and these numbers of public inputs and constraints. Only the
 * first constraint is written, with the coefficients as its first linear combination.
 */
export function r1cs(
  inputs: number,
  constraints = 1,
  curve = "bn128",
  coefficients: readonly bigint[] = [],
): Buffer {
  const order = curveNamed(curve)?.Fr.ORDER ?? 0n;
  const element = (value: bigint) => numberToBytesLE((value + order) % order, 32);
  const terms = coefficients.flatMap((value, wire) => [words(wire), element(value)]);
  const constraint = Buffer.concat([words(coefficients.length), ...terms, words(0, 0)]);
  return Buffer.concat([
    Buffer.from("r1cs"),
    words(1, 2, 1, 64, 0, 32),
    numberToBytesLE(order, 32),
    words(4, 1, inputs, 0, 4, 0, constraints),
    words(2, constraint.length, 0),
    constraint,
  ]);
}

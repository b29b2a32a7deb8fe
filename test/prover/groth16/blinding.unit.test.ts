import { expect, test } from "vitest";
import { CURVE_NAMES } from "../../../prover/common/curve-parameters.ts";
import { jsonOfG1, jsonOfG2 } from "../../../prover/common/points.ts";
import { blinded, type ProofPoints, unblinded } from "../../../prover/groth16/blinding.ts";
import type { VerifyingKey } from "../../../src/proofs/systems/groth16/key.ts";
import { recorded } from "../../circuits/index.ts";
import { NOBLE } from "../../circuits/trapdoor-key.ts";

function pairingOf({ curve, A, B }: ProofPoints) {
  const { G1, G2, pairing } = NOBLE[curve];
  const [x = 0n, y = 0n] = jsonOfG1(A).map(BigInt);
  const [x0 = 0n, x1 = 0n, y0 = 0n, y1 = 0n] = jsonOfG2(B).flat().map(BigInt);
  const b = G2.Point.fromAffine({ x: { c0: x0, c1: x1 }, y: { c0: y0, c1: y1 } });
  return pairing(G1.Point.fromAffine({ x, y }), b);
}

test.each(CURVE_NAMES)(
  "a blinded proof on %s can't be used to confirm a guess of the unblinded one",
  (curve) => {
    const key = recorded("mul", { protocol: "groth16", curve }).verifying_key as unknown as VerifyingKey;
    const guess = unblinded({ curve, operands: [], rows: new Uint32Array() }, key);
    const [first, second] = [blinded(guess, key), blinded(guess, key)];
    for (const point of ["A", "B", "C"] as const)
      expect(new Set([guess, first, second].map((proof) => String(proof[point]))).size, point).toBe(3);
    // If blinding only moved a factor from A to B, their pairing would be unchanged.
    expect(pairingOf(first)).not.toEqual(pairingOf(guess));
  },
);

import { expect, test } from "vitest";
import type { VerifyingKey } from "../../../src/proofs/systems/groth16/key.ts";
import mcl, { mclReady } from "../../../worker-sim/prover/common/mcl.ts";
import { blinded, unblinded } from "../../../worker-sim/prover/groth16/blinding.ts";
import { recorded } from "../../circuits/index.ts";

await mclReady;

const key = recorded("mul").verifying_key as unknown as VerifyingKey;

test("a blinded proof can't be used to confirm a guess of the unblinded one", () => {
  const guess = unblinded({ operands: [], rows: new Uint32Array() }, key);
  const [first, second] = [blinded(guess, key), blinded(guess, key)];
  for (const point of ["A", "B", "C"] as const)
    expect(new Set([guess, first, second].map((proof) => proof[point].getStr())).size, point).toBe(3);
  // If blinding only moved a factor from A to B, their pairing would be unchanged.
  expect(mcl.pairing(first.A, first.B).isEqual(mcl.pairing(guess.A, guess.B))).toBe(false);
});

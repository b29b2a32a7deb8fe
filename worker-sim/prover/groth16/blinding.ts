// Combines the results of the MSMs into a proof, and makes it zero-knowledge by rerandomising it. All
// arithmetic here is mcl's.
//
// The MSMs give the unblinded proof: A = alpha + MSM A, B = beta + MSM B, C = MSM C + MSM H. Derived points
// give the same C from other MSMs (derivation.ts). That proof is a function of the witness, so whoever sees
// it can test guesses. IT MUST NEVER LEAVE THE PROCESS. With u ≠ 0 and v from the system's random numbers,
//
//   A' = A/u,   B' = u·(B + v·delta),   C' = C + v·A
//
// is a valid proof if (A, B, C) is. A' and B' are then uniform and independent, and they determine C', so the
// result is distributed like a proof with fresh blinding, whatever our arithmetic did before (Baghery,
// Kohlweiss, Siim and Volkhov 2021, "Another Look at Extraction and Randomization of Groth's zk-SNARK"). That
// argument needs a VALID proof: in an invalid one, the amount by which the equation fails is not blinded. So
// the caller verifies the result before anybody sees it.

import { randomBytes } from "node:crypto";
import type { Fr, G1, G2 } from "mcl-wasm";
import type { VerifyingKey } from "../../../src/proofs/systems/groth16/key.ts";
import mcl from "../common/mcl.ts";
import { type MsmTable, totalOf } from "../common/msm-table.ts";
import { elementOf, g1, g1OfWords, g2, g2OfWords, jsonOfG1 } from "../common/points.ts";
import type { MsmName } from "./key.ts";

export interface ProofPoints {
  readonly A: G1;
  readonly B: G2;
  readonly C: G1;
}

/**
 * The number of random bytes per scalar. Using twice the scalar's size keeps the modulo bias below 2^−256.
 */
const RANDOM_BYTES = 64;

export function unblinded(msms: MsmTable<MsmName>, key: VerifyingKey): ProofPoints {
  return {
    A: mcl.add(g1OfWords(totalOf(msms, 1, "A")), g1(key.vk_alpha_1.map(elementOf))),
    B: mcl.add(g2OfWords(totalOf(msms, 2, "B")), g2(key.vk_beta_2.flat().map(elementOf))),
    C: g1OfWords(totalOf(msms, 1, "C", "H", "K", "U", "Q")),
  };
}

function randomScalar(): Fr {
  const scalar = new mcl.Fr();
  while (scalar.isZero()) scalar.setLittleEndianMod(randomBytes(RANDOM_BYTES));
  return scalar;
}

export function blinded({ A, B, C }: ProofPoints, key: VerifyingKey): ProofPoints {
  const [u, v] = [randomScalar(), randomScalar()];
  const delta = g2(key.vk_delta_2.flat().map(elementOf));
  return {
    A: mcl.mul(A, mcl.inv(u)),
    B: mcl.mul(mcl.add(B, mcl.mul(delta, v)), u),
    C: mcl.add(C, mcl.mul(A, v)),
  };
}

/**
 * Converts a proof to snarkjs's JSON format. mcl prints a finite point as "1" followed by its affine
 * coordinates, and the point at infinity as "0".
 */
export function proofOf({ A, B, C }: ProofPoints): Record<string, unknown> {
  const [z, x0 = "0", x1 = "0", y0 = "1", y1 = "0"] = B.getStr().split(" ");
  const piB = [
    [x0, x1],
    [y0, y1],
    [z, "0"],
  ];
  return { pi_a: jsonOfG1(A), pi_b: piB, pi_c: jsonOfG1(C), protocol: "groth16", curve: "bn128" };
}

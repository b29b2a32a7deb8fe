// Combines the results of the MSMs into a proof, and makes it zero-knowledge by rerandomising it. All arithmetic here is mcl's.
//
// The MSMs give the unblinded proof: A = alpha + MSM A, B = beta + MSM B, C = MSM C + MSM H. That proof is a function of the witness,
// so whoever sees it can test guesses. IT MUST NEVER LEAVE THE PROCESS. With u ≠ 0 and v from the system's random numbers,
//
//   A' = A/u,   B' = u·(B + v·delta),   C' = C + v·A
//
// is a valid proof if (A, B, C) is. A' and B' are then uniform and independent, and they determine C', so the result is distributed like a
// proof with fresh blinding, whatever our arithmetic did before (Baghery, Kohlweiss, Siim and Volkhov 2021, "Another Look at
// Extraction and Randomization of Groth's zk-SNARK"). That argument needs a VALID proof: in an invalid one, the amount
// by which the equation fails is not blinded. So the caller verifies the result before anybody sees it.

import { randomBytes } from "node:crypto";
import type { Fp, Fr, G1, G2 } from "mcl-wasm";
import type { VerifyingKey } from "../../../src/proofs/systems/groth16/key.ts";
import type { MsmName } from "./costs.ts";
import { isBlank, WORDS } from "./limbs.ts";
import mcl from "./mcl.ts";
import type { PartialMsm } from "./proof.ts";

export interface ProofPoints {
  readonly A: G1;
  readonly B: G2;
  readonly C: G1;
}

/** A random scalar is reduced from this many bytes, twice its own size, so that the modulo bias is below 2^−256. */
const RANDOM_BYTES = 64;
const NUMBER_BYTES = 4 * WORDS;

function elementOf(value: Uint8Array | string): Fp {
  const element = new mcl.Fp();
  if (typeof value === "string") element.setStr(value);
  else element.setLittleEndianMod(value);
  return element;
}

const one = (): Fp => elementOf("1");

function g1([x = one(), y = one()]: readonly Fp[]): G1 {
  const point = new mcl.G1();
  point.setX(x);
  point.setY(y);
  point.setZ(one());
  return point;
}

function g2([x0 = one(), x1 = one(), y0 = one(), y1 = one()]: readonly Fp[]): G2 {
  const pair = (c0: Fp, c1: Fp) => {
    const element = new mcl.Fp2();
    element.set_a(c0);
    element.set_b(c1);
    return element;
  };
  const point = new mcl.G2();
  point.setX(pair(x0, x1));
  point.setY(pair(y0, y1));
  point.setZ(pair(one(), new mcl.Fp()));
  return point;
}

/**
 * Returns the sum of the named MSMs. Each partial result in `msms` is a list of points, in which point i counts 2^(first_bit + i) times.
 * The points are grouped by that exponent, and combined by double-and-add.
 */
function total<Point extends G1 | G2>(
  msms: readonly PartialMsm[],
  names: readonly MsmName[],
  infinity: Point,
  pointOf: (coordinates: readonly Fp[]) => Point,
): Point {
  const by_exponent: Point[][] = [];
  for (const { msm, first_bit, words } of msms.filter(({ msm }) => names.includes(msm))) {
    const length = msm === "B" ? 4 : 2;
    const coordinate = (n: number) => elementOf(new Uint8Array(words.buffer, n * NUMBER_BYTES, NUMBER_BYTES));
    for (let i = 0; i * length * WORDS < words.length; i++) {
      if (isBlank(words, i * length * WORDS, length * WORDS)) continue;
      const points = by_exponent[first_bit + i] ?? [];
      points.push(pointOf(Array.from({ length }, (_, n) => coordinate(i * length + n))));
      by_exponent[first_bit + i] = points;
    }
  }
  let result = infinity;
  for (const points of by_exponent.toReversed())
    result = (points ?? []).reduce((sum, point) => mcl.add(sum, point), mcl.dbl(result));
  return result;
}

export function unblinded(msms: readonly PartialMsm[], key: VerifyingKey): ProofPoints {
  return {
    A: mcl.add(total(msms, ["A"], new mcl.G1(), g1), g1(key.vk_alpha_1.map(elementOf))),
    B: mcl.add(total(msms, ["B"], new mcl.G2(), g2), g2(key.vk_beta_2.flat().map(elementOf))),
    C: total(msms, ["C", "H"], new mcl.G1(), g1),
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

/** Returns the proof in the JSON format of snarkjs. mcl writes a point as "1" and its affine coordinates, or as "0" for infinity. */
export function proofOf({ A, B, C }: ProofPoints): Record<string, unknown> {
  const inG1 = (point: G1) => {
    const [z, x = "0", y = "1"] = point.getStr().split(" ");
    return [x, y, z];
  };
  const [z, x0 = "0", x1 = "0", y0 = "1", y1 = "0"] = B.getStr().split(" ");
  const pi_b = [
    [x0, x1],
    [y0, y1],
    [z, "0"],
  ];
  return { pi_a: inG1(A), pi_b, pi_c: inG1(C), protocol: "groth16", curve: "bn128" };
}

// A Groth16 verifying key as snarkjs exports it. A key can be well-formed and still let anyone prove anything.

import { type Curve, type G1, type G2, POINTS_PER_STEP } from "../../curves/curve.ts";
import { isSameOrNegated, parseG1, parseG2, parseOnCurve } from "../../curves/points.ts";
import { Malformed } from "../../malformed.ts";
import { inParts, type Steps } from "../../steps.ts";
import { type Fields, NO_FIRST_PHASE } from "../circom/protocol.ts";
import { commitmentsRefused, isEmpty } from "./gnark.ts";

/** Fields that verification does not need are left out here. */
export interface VerifyingKey {
  readonly protocol: string;
  readonly curve: string;
  readonly nPublic: number;
  readonly vk_alpha_1: readonly string[];
  readonly vk_beta_2: readonly (readonly string[])[];
  readonly vk_gamma_2: readonly (readonly string[])[];
  readonly vk_delta_2: readonly (readonly string[])[];
  readonly IC: readonly (readonly string[])[];
}

export interface KeyPoints {
  readonly alpha: G1;
  readonly beta: G2;
  readonly gamma: G2;
  readonly delta: G2;
  /** A constant, then one point for each public signal. */
  readonly IC: readonly G1[];
}

const POINTS_READ_PER_STEP = 512;
const NO_SECOND_PHASE =
  "the second phase of the setup has no contribution, so anyone can forge proofs. " +
  "Run `snarkjs zkey contribute` and export the verifying key again";

/** Leaves the subgroup checks of IC to `checkKey`: on BLS12-381 they take seconds for a large key. */
export function* parseKey(curve: Curve, key: Fields): Steps<KeyPoints> {
  const parts = yield* inParts(signalPoints(key), POINTS_READ_PER_STEP, (part, offset) =>
    part.map((point, i) => parseOnCurve(curve, point, `IC[${offset + i}]`)),
  );
  return {
    alpha: parseG1(curve, key.vk_alpha_1, "vk_alpha_1"),
    beta: parseG2(curve, key.vk_beta_2, "vk_beta_2"),
    gamma: parseG2(curve, key.vk_gamma_2, "vk_gamma_2"),
    delta: parseG2(curve, key.vk_delta_2, "vk_delta_2"),
    IC: parts.flat(),
  };
}

export function* checkKey(curve: Curve, key: Fields): Steps<void> {
  refuseCommitments(key);
  // Before the points are read: in such a key some of them are at infinity, which would say less.
  refuseForgeable(curve, key);
  yield* parseKey(curve, key);
  yield;
  yield* inParts(signalPoints(key), POINTS_PER_STEP, (part, offset) =>
    part.map((point, i) => parseG1(curve, point, `IC[${offset + i}]`)),
  );
}

function signalPoints({ IC, nPublic }: Fields): readonly unknown[] {
  if (Array.isArray(IC) && IC.length > 0 && IC.length - 1 === nPublic) return IC;
  const points = Array.isArray(IC) ? IC.length : "no";
  throw new Malformed(`IC has ${points} points, and nPublic is ${nPublic}: IC must have nPublic + 1`);
}

function refuseCommitments(key: Fields): void {
  const used = Object.keys(key).find((name) => /commitment/i.test(name) && !isEmpty(key[name]));
  if (used !== undefined) throw commitmentsRefused("key", used);
}

/** With delta = ±gamma, (alpha, beta, ∓IC) is a proof of every statement. With beta = ±gamma or ±delta, two pairings merge too. */
function refuseForgeable(curve: Curve, { vk_alpha_1, vk_beta_2, vk_gamma_2, vk_delta_2 }: Fields): void {
  const { g1, g2 } = curve.generators;
  const refuse = (a: unknown, b: unknown, reason: string): void => {
    if (isSameOrNegated(a, b)) throw new Malformed(reason);
  };
  parseG1(curve, vk_alpha_1, "vk_alpha_1");
  refuse(vk_alpha_1, g1, `vk_alpha_1 is the generator of G1: ${NO_FIRST_PHASE}`);
  refuse(vk_delta_2, g2, `vk_delta_2 is the generator of G2: ${NO_SECOND_PHASE}`);
  refuse(vk_delta_2, vk_gamma_2, `vk_delta_2 equals vk_gamma_2: ${NO_SECOND_PHASE}`);
  refuse(vk_beta_2, g2, `vk_beta_2 is the generator of G2: ${NO_FIRST_PHASE}`);
  refuse(vk_beta_2, vk_gamma_2, `vk_beta_2 equals vk_gamma_2: ${NO_FIRST_PHASE}`);
  refuse(vk_delta_2, vk_beta_2, `vk_delta_2 equals vk_beta_2: ${NO_SECOND_PHASE}`);
}

// A Groth16 verifying key as snarkjs exports it. A key can be well-formed and still let anyone prove anything.

import { type Curve, type G1, type G2, POINTS_PER_STEP } from "../../curves/curve.ts";
import { isSameOrNegated, parseG1, parseG2, parseOnCurve } from "../../curves/points.ts";
import { Malformed } from "../../malformed.ts";
import { inParts, type Steps } from "../../steps.ts";
import { type Fields, isEmpty, NO_FIRST_PHASE } from "../circom/protocol.ts";
import { COMMITMENT_KEY_FIELDS, commitmentCount, parseCommitmentKeys } from "./commitment-keys.ts";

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
  /** A constant, then one point for each public signal and for each of gnark's commitments. */
  readonly IC: readonly G1[];
}

const POINTS_READ_PER_STEP = 512;
const NO_SECOND_PHASE =
  "phase 2 of the trusted setup has no contribution, so anyone can forge proofs. " +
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
  refuseUnknownCommitments(key);
  if (commitmentCount(key) > 0) yield* parseCommitmentKeys(curve, key);
  // This check comes before the points are read, because such a key has points at infinity, and that error would say less.
  refuseForgeable(curve, key);
  yield* parseKey(curve, key);
  yield;
  yield* inParts(signalPoints(key), POINTS_PER_STEP, (part, offset) =>
    part.map((point, i) => parseG1(curve, point, `IC[${offset + i}]`)),
  );
}

function signalPoints(key: Fields): readonly unknown[] {
  const { IC, nPublic } = key;
  const more = 1 + commitmentCount(key);
  if (Array.isArray(IC) && IC.length >= more && IC.length - more === nPublic) return IC;
  const points = Array.isArray(IC) ? IC.length : "no";
  throw new Malformed(`IC has ${points} points, but must have nPublic + ${more} (nPublic is ${nPublic})`);
}

/** Tools that convert gnark's keys have names of their own. Verified without its commitments, such a key would refuse every proof. */
function refuseUnknownCommitments(key: Fields): void {
  const known = commitmentCount(key) > 0 ? COMMITMENT_KEY_FIELDS : [];
  const used = Object.keys(key).find(
    (name) => /commitment/i.test(name) && !known.includes(name) && !isEmpty(key[name]),
  );
  if (used !== undefined)
    throw new Malformed(
      `the key has gnark commitments (${used}) in an unknown format: register gnark's own JSON or binary file`,
    );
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

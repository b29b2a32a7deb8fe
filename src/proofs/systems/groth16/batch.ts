// Verifies the proofs that wait for one key together. The product of their equations, each raised to a random weight, needs one
// pairing for each proof and three for all. With weights of 128 bits, it holds for a bad proof once in 2^128 times.
//
// No verification depends on another: when its turn has come, it decides its own proof and those that wait at that moment.
// So one that is abandoned strands no other.

import {
  type Curve,
  type G1,
  type G2,
  type Pair,
  POINTS_PER_STEP,
  sumInSteps,
  type Term,
} from "../../curves/curve.ts";
import { outsideSubgroup, parseOnCurve, parseOnTwist } from "../../curves/points.ts";
import { bytesToField } from "../../field.ts";
import { Malformed } from "../../malformed.ts";
import type { Equation } from "../circom/protocol.ts";
import type { KeyPoints } from "./key.ts";

const WEIGHT_BYTES = 16;
/** Abandoned proofs stay until a batch takes them. Beyond this number, a proof joins only the batch of its own turn. */
const WAITING_MAX = 256;
/** Smaller batches save too little to pay for their weights. */
const BATCH_MIN = 4;
/** A batch has a fixed cost of about three proofs. So it gives further requests so many steps to arrive, unless it has one proof. */
const GATHER_STEPS = 4;

interface Claim {
  /** Negated. */
  readonly a: G1;
  readonly b: G2;
  readonly c: G1;
  /** The factors of IC: 1, then the signals. */
  readonly factors: readonly bigint[];
  /** "alone": its points are in their subgroups, and no batch has shown it valid. */
  state: "waiting" | "alone" | "valid" | Malformed;
}

export function batchedEquation(curve: Curve, { alpha, beta, gamma, delta, IC }: KeyPoints): Equation {
  // With more signals, their sum is most of the work, and too long for one step.
  const batch_max = IC.length <= POINTS_PER_STEP ? curve.proofsPerStep : 1;
  const waiting = new Set<Claim>();
  /** All proofs of a failed batch are verified again. So a failure halves the next batch, and a success adds one. */
  let batch_size = batch_max;
  const isFilling = (): boolean => waiting.size > 1 && waiting.size < batch_size;

  function holdTogether(claims: readonly Claim[]): boolean {
    const weighted = claims.map((claim) => ({
      ...claim,
      weight: 1n + bytesToField(crypto.getRandomValues(new Uint8Array(WEIGHT_BYTES))),
    }));
    const total = (i: number): bigint =>
      curve.Fr.create(weighted.reduce((sum, { weight, factors }) => sum + weight * (factors[i] ?? 0n), 0n));
    return curve.pairingsCancel([
      ...weighted.map(({ a, b, weight }): Pair => [curve.sum([[a, weight]]), b]),
      [curve.sum([[alpha, total(0)]]), beta],
      [curve.sum(IC.map((point, i) => [point, total(i)])), gamma],
      [curve.sum(weighted.map(({ c, weight }) => [c, weight])), delta],
    ]);
  }

  /** Weights do not replace this: a component of small order would vanish under many of them. */
  function checkSubgroups({ a, b, c }: Claim): Claim["state"] {
    if (!curve.inG1(a)) return outsideSubgroup("pi_a");
    if (!curve.inG2(b)) return outsideSubgroup("pi_b");
    return curve.inG1(c) ? "alone" : outsideSubgroup("pi_c");
  }

  /** Returns whether others were taken along. */
  function takeTurn(own: Claim): boolean {
    const batch = [...new Set([own, ...waiting])].slice(0, batch_size);
    for (const claim of batch) {
      waiting.delete(claim);
      claim.state = checkSubgroups(claim);
    }
    const sound = batch.filter(({ state }) => state === "alone");
    if (sound.length > 1) {
      const holds = holdTogether(sound);
      if (holds) for (const claim of sound) claim.state = "valid";
      batch_size = Math.min(batch_max, holds ? batch_size + 1 : Math.max(BATCH_MIN, batch_size >> 1));
    }
    return batch.length > 1;
  }

  return function* ({ pi_a, pi_b, pi_c }, signals) {
    const claim: Claim = {
      a: curve.negate(parseOnCurve(curve, pi_a, "pi_a")),
      b: parseOnTwist(curve, pi_b, "pi_b"),
      c: parseOnCurve(curve, pi_c, "pi_c"),
      factors: [1n, ...signals],
      state: "waiting",
    };
    const is = (state: Claim["state"]): boolean => claim.state === state;
    if (batch_max > 1 && waiting.size < WAITING_MAX) waiting.add(claim);
    yield;
    if (is("waiting") || is("alone")) yield;
    for (let steps = 0; steps < GATHER_STEPS && is("waiting") && isFilling(); steps++) yield;
    if (is("waiting") && takeTurn(claim) && is("alone")) yield;
    if (claim.state instanceof Malformed) throw claim.state;
    if (is("valid")) return true;
    const statement = yield* sumInSteps(
      curve,
      IC.map((point, i): Term => [point, claim.factors[i] ?? 0n]),
    );
    return curve.pairingsCancel([
      [claim.a, claim.b],
      [alpha, beta],
      [statement, gamma],
      [claim.c, delta],
    ]);
  };
}

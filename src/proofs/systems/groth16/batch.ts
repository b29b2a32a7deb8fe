// Verifies the proofs that wait for one key together. The product of their equations, each raised to a random weight, needs one
// pairing for each proof and three for all. With weights of 128 bits, it holds for a bad proof once in 2^128 times.
//
// No verification depends on another: each one whose turn has come takes the key's batch a step further, until its own proof is
// decided. So one that is abandoned strands no other. A lone proof needs no batch, and loses no time.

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
/** Abandoned proofs stay until a batch takes them. Beyond this number, a proof joins them only when its turn comes. */
const WAITING_MAX = 256;
/** Smaller batches save too little to pay for their weights. */
const BATCH_MIN = 4;
/** A batch has a fixed cost of about three proofs. So it stays open until it is full, or has not grown for so many steps. */
const IDLE_STEPS_MAX = 16;
/** A batch also closes after this time, because on some runtimes the pause after a step is long. */
const OPEN_MS_MAX = 100;

interface Claim {
  /** The proof's point A, negated. */
  readonly a: G1;
  readonly b: G2;
  readonly c: G1;
  /** The factors of IC: 1, then the signals. */
  readonly factors: readonly bigint[];
  /** "alone": its points are in their subgroups, and no batch has shown it valid. */
  state: "waiting" | "alone" | "valid" | Malformed;
}

/** A proof that is part of a batch. Its points are in their subgroups. */
interface Weighted {
  readonly weight: bigint;
  /** The point is multiplied by the proof's weight. */
  readonly a: G1;
}

export function batchedEquation(curve: Curve, { alpha, beta, gamma, delta, IC }: KeyPoints): Equation {
  // With more signals, their sum is most of the work, and too long for one step.
  const batch_max = IC.length <= POINTS_PER_STEP ? curve.proofsPerStep : 1;
  const waiting = new Set<Claim>();
  const batch = new Map<Claim, Weighted>();
  /** All proofs of a failed batch are verified again. So a failure halves the next batch, and a success adds one. */
  let batch_size = batch_max;
  let idle_steps = 0;
  let opened_at = 0;
  const isOpen = (): boolean =>
    batch.size < batch_size && idle_steps < IDLE_STEPS_MAX && Date.now() - opened_at < OPEN_MS_MAX;

  function holdTogether(weighted: readonly (Claim & Weighted)[]): boolean {
    const total = (i: number): bigint =>
      curve.Fr.create(weighted.reduce((sum, { weight, factors }) => sum + weight * (factors[i] ?? 0n), 0n));
    return curve.pairingsCancel([
      ...weighted.map(({ a, b }): Pair => [a, b]),
      [curve.sum([[alpha, total(0)]]), beta],
      [curve.sum(IC.map((point, i) => [point, total(i)])), gamma],
      [curve.sum(weighted.map(({ c, weight }) => [c, weight])), delta],
    ]);
  }

  /** Weights do not replace the subgroup checks, because a component of small order would vanish under many weights. */
  function checkSubgroups({ a, b, c }: Claim): Claim["state"] {
    if (!curve.inG1(a)) return outsideSubgroup("pi_a");
    if (!curve.inG2(b)) return outsideSubgroup("pi_b");
    return curve.inG1(c) ? "alone" : outsideSubgroup("pi_c");
  }

  /** Filling the batch is a step of its own, because it is a third of the work. */
  function fill(own: Claim): void {
    if (batch.size === 0) opened_at = Date.now();
    idle_steps++;
    // Under overload the oldest proofs are abandoned ones. Behind them, each request would miss its deadline too.
    const queue = waiting.has(own) ? new Set([own, ...waiting]) : waiting;
    for (const claim of [...queue].slice(0, batch_size - batch.size)) {
      waiting.delete(claim);
      const checked = checkSubgroups(claim);
      if (checked instanceof Malformed) claim.state = checked;
      else {
        const weight = 1n + bytesToField(crypto.getRandomValues(new Uint8Array(WEIGHT_BYTES)));
        batch.set(claim, { weight, a: curve.sum([[claim.a, weight]]) });
        idle_steps = 0;
      }
    }
  }

  function decide(): void {
    const members = [...batch];
    batch.clear();
    idle_steps = 0;
    for (const [claim] of members) claim.state = "alone";
    if (members.length < 2) return;
    const isValid = holdTogether(members.map(([claim, weighted]) => ({ ...claim, ...weighted })));
    if (isValid) for (const [claim] of members) claim.state = "valid";
    batch_size = Math.min(batch_max, isValid ? batch_size + 1 : Math.max(BATCH_MIN, batch_size >> 1));
  }

  /** Returns whether the step went to a batch. */
  function takeTurn(own: Claim): boolean {
    if (!batch.has(own)) waiting.add(own);
    if (batch.size === 0 && waiting.size === 1) {
      waiting.delete(own);
      own.state = checkSubgroups(own);
      return false;
    }
    if (batch.size === 0 || isOpen()) fill(own);
    else decide();
    return true;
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
    // After any other verdict there may be more to do: SP1 tries a second hash.
    yield () => is("valid");
    if (is("waiting") || is("alone")) yield;
    while (is("waiting")) if (takeTurn(claim) && !is("valid")) yield;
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

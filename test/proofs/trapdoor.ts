// Generates Groth16 keys with known setup secrets. With those secrets, tests can prove any statement in three
// point multiplications, without a circuit.

import type { BlsCurvePair } from "@noble/curves/abstract/bls.js";
import { bn254 } from "@noble/curves/bn254.js";
import type { VerifyingKey } from "../../src/proofs/systems/groth16/key.ts";
import { g1Text, g2Text } from "./points.ts";
import { seeded } from "./random.ts";

export interface Trapdoor {
  readonly key: VerifyingKey;
  /** Returns a new, randomized proof of these signals. */
  prove(signals: readonly string[]): {
    pi_a: string[];
    pi_b: string[][];
    pi_c: string[];
    protocol: string;
    curve: string;
  };
}

export function trapdoor(nPublic: number, seed = 1, curve: BlsCurvePair = bn254): Trapdoor {
  const { Fr } = curve.fields;
  const random = seeded(seed);
  const secret = (): bigint => 1n + random.bigBelow(Fr.ORDER - 1n);
  const g1 = (scalar: bigint) => curve.G1.Point.BASE.multiplyUnsafe(scalar);
  const g2 = (scalar: bigint) => g2Text(curve.G2.Point.BASE.multiplyUnsafe(scalar));
  const [alpha, beta, gamma, delta, first] = [secret(), secret(), secret(), secret(), secret()];
  const head = { protocol: "groth16", curve: curve === bn254 ? "bn128" : "bls12381" };
  // Each point is double the previous one, so that thousands are cheap to generate.
  const IC: string[][] = [];
  for (let point = g1(first); IC.length <= nPublic; point = point.double()) IC.push(g1Text(point));
  return {
    key: {
      ...head,
      nPublic,
      vk_alpha_1: g1Text(g1(alpha)),
      vk_beta_2: g2(beta),
      vk_gamma_2: g2(gamma),
      vk_delta_2: g2(delta),
      IC,
    },
    prove(signals) {
      const statement =
        first * ["1", ...signals].reduceRight((sum, signal) => Fr.create(2n * sum + BigInt(signal)), 0n);
      const [a, b] = [secret(), secret()];
      const c = Fr.div(Fr.create(a * b - alpha * beta - statement * gamma), delta);
      return { pi_a: g1Text(g1(a)), pi_b: g2(b), pi_c: g1Text(g1(c)), ...head };
    },
  };
}

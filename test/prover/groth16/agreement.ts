// Helpers for comparing unblinded proofs with snarkjs's. snarkjs will prove any witness, even an invalid one,
// so no circuit is needed.

import { readFileSync } from "node:fs";
import { numberToBytesLE } from "@noble/curves/utils.js";
import { groth16 } from "snarkjs";
import { expect } from "vitest";
import { loadWitness } from "../../../prover/common/reading.ts";
import {
  type CurveName,
  emptyWitness,
  readProvingKey,
  WITNESS_HEAD_BYTES,
} from "../../../prover/files/binary-files.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { type Random, seeded } from "../../proofs/random.ts";
import { startSnarkjs } from "../../worker-sim/snarkjs.ts";
import { unblindedProof, withPrecomputations } from "./on-threads.ts";

/** Draws an element of a witness, for the scalar field of order r. */
export type Element = (random: Random, r: bigint) => bigint;

export const WITNESSES = {
  random: (random, r) => random.bigBelow(r),
  zeros: () => 0n,
  ones: () => 1n,
  "minus ones": (_, r) => r - 1n,
  bits: (random) => random.bigBelow(2n),
  edges(random, r) {
    const power = () => 1n << BigInt(random.below(r.toString(2).length));
    return random.pick([0n, 1n, 2n, r - 1n, r - 2n, r >> 1n, power(), power() - 1n, r - power()]);
  },
  unreduced: (random, r) => random.pick([r, r + 1n, (1n << 256n) - 1n, random.bigBelow(1n << 256n)]),
} satisfies Record<string, Element>;

/** Starts snarkjs with its blinding factors fixed at r = s = 0. */
export async function startSnarkjsWithoutBlinding(curves: readonly CurveName[] = ["bn128"]): Promise<void> {
  for (const curve of curves) {
    await startSnarkjs(curve);
    const { Fr } = Reflect.get(globalThis, `curve_${curve}`);
    Fr.random = () => Fr.zero;
  }
}

/**
 * Generates a `.wtns` file with values drawn from `element`, and returns it along with snarkjs's proof as
 * JSON.
 */
export async function referenceProof(zkey: string, element: Element, seed: number) {
  const header = await readProvingKey(zkey);
  const random = seeded(seed);
  const [file, reduced] = [emptyWitness(header), emptyWitness(header)];
  for (let at = WITNESS_HEAD_BYTES; at < file.length; at += 32) {
    const value = element(random, header.order);
    file.set(numberToBytesLE(value, 32), at);
    reduced.set(numberToBytesLE(value % header.order, 32), at);
  }
  return { file, expected: JSON.stringify(await groth16.prove(readFileSync(zkey), reduced)) };
}

/**
 * Checks that our proofs match snarkjs's, with and without precomputed points, on one thread and on three.
 * The threads are reused for every witness.
 */
export async function expectAgreement(
  zkey: string,
  kinds: readonly Element[] = Object.values(WITNESSES),
): Promise<void> {
  const header = await readProvingKey(zkey);
  const plain = await loadKey(zkey, header);
  const keys = [plain, withPrecomputations(plain)];
  for (const [seed, element] of kinds.entries()) {
    const { file, expected } = await referenceProof(zkey, element, seed);
    const witness = await loadWitness(file, header);
    for (const key of keys) {
      for (const threads of [1, 3])
        expect(await unblindedProof(key, witness, threads), `${element.name} on ${threads}`).toBe(expected);
    }
  }
}

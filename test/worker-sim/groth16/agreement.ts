// Compares proofs without blinding with those of snarkjs. snarkjs proves any witness, so no circuit is needed.

import { readFileSync } from "node:fs";
import { bn254 } from "@noble/curves/bn254.js";
import { numberToBytesLE } from "@noble/curves/utils.js";
import { groth16 } from "snarkjs";
import { expect } from "vitest";
import type { VerifyingKey } from "../../../src/proofs/systems/groth16/key.ts";
import { emptyWitness, readProvingKey, WITNESS_HEAD_BYTES } from "../../../worker-sim/prover/binary-files.ts";
import { proofOf, unblinded } from "../../../worker-sim/prover/groth16/blinding.ts";
import { bestWidth, SUMS } from "../../../worker-sim/prover/groth16/costs.ts";
import { help } from "../../../worker-sim/prover/groth16/helpers.ts";
import { loadKey, loadWitness, publicSignalsOf } from "../../../worker-sim/prover/groth16/key.ts";
import { mclReady } from "../../../worker-sim/prover/groth16/mcl.ts";
import { computeSums } from "../../../worker-sim/prover/groth16/proof.ts";
import { buildTable } from "../../../worker-sim/prover/groth16/sums.ts";
import { type Random, seeded } from "../../proofs/random.ts";
import { startSnarkjs } from "../snarkjs.ts";

await mclReady;

const r = bn254.fields.Fr.ORDER;
const power = (random: Random) => 1n << BigInt(random.below(254));

export const WITNESSES = {
  random: (random: Random) => random.bigBelow(r),
  zeros: () => 0n,
  ones: () => 1n,
  "minus ones": () => r - 1n,
  bits: (random: Random) => random.bigBelow(2n),
  edges: (random: Random) =>
    random.pick([0n, 1n, 2n, r - 1n, r - 2n, r >> 1n, power(random), power(random) - 1n, r - power(random)]),
  unreduced: (random: Random) => random.pick([r, r + 1n, (1n << 256n) - 1n, random.bigBelow(1n << 256n)]),
};

/** Makes snarkjs take r = s = 0. */
export async function startSnarkjsWithoutBlinding(): Promise<void> {
  await startSnarkjs();
  const { Fr } = Reflect.get(globalThis, "curve_bn128");
  Fr.random = () => Fr.zero;
}

/** With and without tables, on one thread and on three. */
export async function expectAgreement(zkey: string, kinds = Object.values(WITNESSES)): Promise<void> {
  const header = await readProvingKey(zkey);
  const verifying_key = header.verifying_key as unknown as VerifyingKey;
  const plain = await loadKey(zkey, header);
  const bases = { ...plain.bases };
  for (const sum of SUMS)
    bases[sum] = { ...bases[sum], table: buildTable(bases[sum], bestWidth(bases[sum].indexes.length, true)) };
  for (const [seed, element] of kinds.entries()) {
    const random = seeded(seed);
    const [file, reduced] = [emptyWitness(header), emptyWitness(header)];
    for (let at = WITNESS_HEAD_BYTES; at < file.length; at += 32) {
      const value = element(random);
      file.set(numberToBytesLE(value, 32), at);
      reduced.set(numberToBytesLE(value % r, 32), at);
    }
    const expected = JSON.stringify(await groth16.prove(readFileSync(zkey), reduced));
    const witness = await loadWitness(file, header.witness_size);
    const publicSignals = publicSignalsOf(witness, verifying_key.nPublic);
    for (const key of [plain, { ...plain, bases }]) {
      for (const cores of [1, 3]) {
        const proof = proofOf(unblinded((await computeSums(key, witness, cores, help)).sums, verifying_key));
        expect(JSON.stringify({ proof, publicSignals }), `${element.name} on ${cores}`).toBe(expected);
      }
    }
  }
}

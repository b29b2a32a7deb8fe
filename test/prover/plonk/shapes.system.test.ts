// Proves random circuits of many shapes on real threads, and checks the proofs with snarkjs's verifier and
// its Solidity contract.

import { plonk, zKey } from "snarkjs";
import { afterAll, describe, expect, test } from "vitest";
import { range } from "../../../prover/common/limbs.ts";
import { PLONK_SECTION, withSections } from "../../../prover/files/binary-files.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { hasEvm, library, snarkjsVerifier, startEvm } from "../../clients/evm/evm.ts";
import { seeded } from "../../proofs/random.ts";
import { startSnarkjs } from "../../worker-sim/snarkjs.ts";
import { directory } from "../groth16/changed-keys.ts";
import { circuitMaker, type Shape } from "./circuits.ts";

const SEED = Number(process.env.SEED ?? 1);

await startSnarkjs();
const make = circuitMaker(directory, 12);
const threads = startThreads(1, 3, { avx2: true });
afterAll(() => threads.close());

async function prove(shape: Shape) {
  const { zkey, job, public_inputs } = await make(shape, SEED + shape.gates);
  expect(await withSections(zkey, "zkey", async ({ length }) => length(PLONK_SECTION.A) / 4)).toBe(
    shape.gates,
  );
  const made = await threads.run(job, undefined, () => expect.unreachable("snarkjs was asked to prove"));
  if (made.type !== "proved") expect.unreachable();
  expect(made.public_inputs).toEqual(public_inputs);
  return { zkey, ...made };
}

const random = seeded(SEED);
const NO_PUBLICS: Shape = { gates: 20, publics: 0 };
const THOUSANDS: Shape = { gates: 3_100, publics: 3_000 };
/**
 * The shapes that can be verified on chain. snarkjs's contract doesn't compile with no public signals, and is
 * too large to deploy with thousands.
 */
const FOR_CONTRACTS: readonly Shape[] = [
  { gates: 1_024, publics: 1 },
  { gates: 1_025, publics: 20 },
  { gates: 2_000, publics: 2, sums: [1_500, 300, 3] },
];
const OTHERS: readonly Shape[] = [
  { gates: 8, publics: 8 },
  { gates: 9, publics: 1, unused: 50 },
  { gates: 64, publics: 2, sums: [20], element: () => 0n },
  { gates: 64, publics: 2, sums: [20], element: (random) => random.bigBelow(2n) },
  ...range(10).map(() => ({
    gates: 60 + random.below(200),
    publics: random.below(20),
    sums: [3 + random.below(30)],
  })),
];

test.each([NO_PUBLICS, THOUSANDS, ...FOR_CONTRACTS, ...OTHERS])(
  "snarkjs accepts the proof for %j",
  async (shape) => {
    const { zkey, proof, public_inputs } = await prove(shape);
    expect(await plonk.verify(await zKey.exportVerificationKey(zkey), public_inputs, proof)).toBe(true);
  },
);

describe.skipIf(!hasEvm)("in an EVM (requires `npm ci --prefix test/clients/evm`)", () => {
  test.for(FOR_CONTRACTS)(
    "the contract accepts the proof for %j, and rejects it with a modified public signal",
    async (shape, context) => {
      const evm = await startEvm();
      context.onTestFinished(evm.close);
      const { zkey, proof, public_inputs } = await prove(shape);
      const { address, abi } = await evm.deploy(await snarkjsVerifier("plonk", zkey), "verifyProof");
      const { createPublicClient, http } = library("viem");
      const chain = createPublicClient({ transport: http(evm.url) });
      const calldata = await Reflect.get(plonk, "exportSolidityCallData")(proof, public_inputs);
      const [words, signals] = JSON.parse(`[${calldata.replace("][", "],[")}]`);
      const verdict = (args: unknown) =>
        chain.readContract({ address, abi, functionName: "verifyProof", args });
      expect([await verdict([words, signals]), await verdict([words, signals.with(-1, 7n)])]).toEqual([
        true,
        false,
      ]);
    },
  );
});

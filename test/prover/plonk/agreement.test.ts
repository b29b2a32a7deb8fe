// Compares entire PLONK proofs with snarkjs's, giving both provers the same random numbers. Verifying the
// proofs wouldn't be enough, because a verifier can't detect incorrect blinding.

import { randomBytes } from "node:crypto";
import { numberToBytesLE } from "@noble/curves/utils.js";
import { plonk } from "snarkjs";
import { expect, onTestFinished, test, vi } from "vitest";
import { CURVE_NAMES } from "../../../prover/common/curve-parameters.ts";
import { range } from "../../../prover/common/limbs.ts";
import { precompute } from "../../../prover/common/msm.ts";
import { createTable } from "../../../prover/common/msm-table.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { abandon, isFinished } from "../../../prover/common/stages.ts";
import { readProvingKey, readWitness } from "../../../prover/files/binary-files.ts";
import type { CommitmentWork } from "../../../prover/plonk/commitments.ts";
import { loadPlonkKey, type PlonkKey } from "../../../prover/plonk/key.ts";
import { provePlonk } from "../../../prover/plonk/prover.ts";
import { workspaceOf } from "../../../prover/plonk/workspace.ts";
import { proveBuiltIn } from "../../../prover/runtime/checked.ts";
import { Helpers, helpThrough } from "../../../prover/runtime/helpers.ts";
import { seeded } from "../../proofs/random.ts";
import { startSnarkjs } from "../../worker-sim/snarkjs.ts";
import { directory } from "../groth16/changed-keys.ts";
import { type Circuit, circuitMaker, type Shape } from "./circuits.ts";

vi.mock("node:crypto", { spy: true });

const FACTORS = 11;

for (const curve of CURVE_NAMES) await startSnarkjs(curve);
const makers = { bn128: circuitMaker(directory, 8), bls12381: circuitMaker(directory, 7, "bls12381") };
const small = await makers.bn128({ gates: 8, publics: 1 }, 1);
const large = await makers.bn128({ gates: 200, publics: 2, sums: [30] }, 2);

const keyOf = async ({ zkey }: Circuit) => loadPlonkKey(zkey, await readProvingKey(zkey));
const largeKey = await keyOf(large);
const largeWitness = await loadWitness(large.witness, largeKey.header);

/**
 * Generates a random 512-bit number for each blinding factor. If the prover used only some of those bits, it
 * would compute different factors and fail the comparison with snarkjs.
 */
function randomNumbers(seed: number): bigint[] {
  const random = seeded(seed);
  return range(FACTORS).map(() => (random.bigBelow(1n << 256n) << 256n) | random.bigBelow(1n << 256n));
}

/**
 * Runs `prove` with `randomBytes` mocked to return these numbers, and asserts that it consumes all of them.
 */
async function withNumbers<Result>(
  numbers: readonly bigint[],
  prove: () => Result,
): Promise<Awaited<Result>> {
  const left = [...numbers];
  const next = (size: number) => Buffer.from(numberToBytesLE(left.shift() ?? expect.unreachable(), size));
  vi.mocked(randomBytes).mockImplementation(next);
  const result = await prove();
  expect(left).toEqual([]);
  return result;
}

/** Runs the built-in prover as a proving thread would, with the given random numbers. */
async function ownProof(key: PlonkKey, { witness }: Circuit, numbers: readonly bigint[]) {
  const { link, end } = new Helpers(1).begin();
  const file = await readWitness(witness, 0);
  const made = await withNumbers(numbers, () => proveBuiltIn(key, file, link)).finally(end);
  return { proof: made?.proof, publicSignals: made?.public_inputs };
}

async function snarkjsProof({ zkey, witness }: Circuit, numbers: readonly bigint[]) {
  const { order, verifying_key } = await readProvingKey(zkey);
  const { Fr } = Reflect.get(globalThis, `curve_${verifying_key.curve}`);
  const left = [...numbers];
  Fr.random = () => Fr.e((left.shift() ?? expect.unreachable()) % order);
  return plonk.prove(zkey, witness);
}

test.each<[string, Shape]>([
  ["the smallest domain", { gates: 2, publics: 1 }],
  ["a full domain", { gates: 16, publics: 3 }],
  ["one gate more", { gates: 17, publics: 3 }],
  ["many public signals", { gates: 64, publics: 40 }],
  ["long sums", { gates: 128, publics: 1, sums: [3, 4, 100] }],
  [
    "only −1 as input and coefficient",
    { gates: 32, publics: 2, sums: [9], element: (_, order) => order - 1n },
  ],
])("with the same blinding factors, proofs on both curves match snarkjs's for %s", async (_, shape) => {
  for (const make of Object.values(makers)) {
    const [circuit, numbers] = [await make(shape, shape.gates), randomNumbers(shape.gates)];
    const own = await ownProof(await keyOf(circuit), circuit, numbers);
    expect(JSON.stringify(own)).toBe(JSON.stringify(await snarkjsProof(circuit, numbers)));
  }
});

test("each of the eleven random blinding factors affects the commitments that it should", async () => {
  const [key, numbers] = [await keyOf(small), randomNumbers(1)];
  const { proof: first } = await ownProof(key, small, numbers);
  const rounds = [["A", "B", "C"], ["Z"], ["T1", "T2", "T3"]];
  const changes: string[] = [];
  for (const [i, fresh] of randomNumbers(2).entries()) {
    const made = await ownProof(key, small, numbers.with(i, fresh));
    expect(made).toEqual(await snarkjsProof(small, numbers.with(i, fresh)));
    // Look only at the first round whose commitments change. All later rounds change too, because their
    // challenges are derived from the earlier commitments.
    const changed = rounds.map((names) =>
      names.filter((name) => `${made.proof?.[name]}` !== `${first?.[name]}`),
    );
    changes.push(String(changed.find((names) => names.length > 0)));
  }
  expect(changes).toEqual(["A", "A", "B", "B", "C", "C", "Z", "Z", "Z", "T1,T2", "T2,T3"]);
});

const NUMBERS = randomNumbers(3);
const { proof: expected } = await snarkjsProof(large, NUMBERS);
const proveLarge = (key: PlonkKey, cores = 1, offer: (work: CommitmentWork) => void = () => {}) =>
  withNumbers(NUMBERS, () => provePlonk(key, largeWitness, { cores: () => cores, offer }));

test.each([1, 2, 16])(
  "the proof is the same on %i cores, with and without precomputed points",
  async (cores) => {
    const { powers } = largeKey.bases;
    const precomputed = {
      ...largeKey,
      bases: { powers: { ...powers, precomputation: precompute(powers, 9) } },
    };
    expect([await proveLarge(largeKey, cores), await proveLarge(precomputed, cores)]).toEqual([
      expected,
      expected,
    ]);
  },
);

test("a helper thread computes the same commitments as the proving thread, in every round", async () => {
  const offers: CommitmentWork[] = [];
  await proveLarge(largeKey, 2, (work) => offers.push(work));
  expect(offers.length).toBeGreaterThan(1);
  const helpers = new Helpers(2);
  onTestFinished(() => helpers.close());
  const help = helpThrough(helpers.begin().link);
  for (const work of offers) {
    const own = work.msms.rows.slice();
    work.msms.rows.set(createTable("bn128", work.msms.operands, Math.min(2, work.threads_max)).rows);
    expect(work.msms.rows).not.toEqual(own);
    work.progress.counters.fill(0);
    help.offer(work);
    await expect.poll(() => isFinished(work.progress), { timeout: 30_000 }).toBe(true);
    expect(work.msms.rows).toEqual(own);
  }
});

test("a round is recomputed with the same blinding factors if its helper thread dies", async () => {
  const offer = vi.fn((work: CommitmentWork) => abandon(work.progress));
  expect(await proveLarge(largeKey, 2, offer)).toEqual(expected);
  expect(offer).toHaveBeenCalled();
});

function arraysIn(value: unknown): ArrayBufferView[] {
  if (ArrayBuffer.isView(value)) return [value];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(arraysIn) : [];
}

test("a key is stored entirely in shared memory, and proofs never write to it", async () => {
  const key = await keyOf(large);
  const content = () => Buffer.concat(arraysIn(key).map(({ buffer }) => new Uint8Array(buffer)));
  const before = content();
  await proveLarge(key);
  expect(arraysIn(key).filter(({ buffer }) => !(buffer instanceof SharedArrayBuffer))).toEqual([]);
  expect(content().equals(before)).toBe(true);
});

test("data that one proof leaves in a thread's memory doesn't affect the next", async () => {
  const { doubles, first_register, fft } = workspaceOf("bn128");
  await proveLarge(largeKey);
  // Fill the scratch memory with NaN. If the next proof read any stale value, the NaN would propagate to its
  // result.
  doubles.fill(Number.NaN, first_register / 8, fft.power / 8 + 24);
  expect(await proveLarge(largeKey)).toEqual(expected);
});

// Tests PLONK in the proving threads: blinding, verification, the fallback to snarkjs, and size limits.
// guards.test.ts has the checks that need no other thread.

import { copyFileSync, statSync } from "node:fs";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { GATES_MAX } from "../../../prover/common/limits.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { PLONK_SECTION, readProvingKey, readWitness } from "../../../prover/files/binary-files.ts";
import { violatedGates } from "../../../prover/plonk/gates.ts";
import { loadPlonkKey } from "../../../prover/plonk/key.ts";
import { KeyCache } from "../../../prover/runtime/key-cache.ts";
import { proveUnchecked } from "../../../prover/runtime/protocols.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { estimateOf } from "../../../worker-sim/prover/memory-estimate.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { appendEmptySection } from "../../circuits/trapdoor-key.ts";
import { changedSections, directory } from "../groth16/changed-keys.ts";
import { circuitMaker, HEADER } from "./circuits.ts";
import {
  ALONE,
  BUILT_IN,
  changed,
  inThisThread,
  jobWith,
  make,
  measureMemory,
  small,
  swap,
  withWrongWitness,
} from "./small-circuit.ts";

const faults: string[] = [];
const threads = startThreads(1, 2, { onFault: (circuit) => faults.push(circuit) });
afterAll(() => threads.close());

const large = await make({ gates: 512, publics: 1, sums: [500] }, 2);

const noSnarkjs = () => expect.unreachable("snarkjs was asked to prove");
test("two proofs of the same witness have no coordinate or evaluation in common", async () => {
  const numbers: string[] = [];
  for (let i = 0; i < 2; i++) {
    const made = await threads.run(small.job, undefined, noSnarkjs);
    if (made.type !== "proved") expect.unreachable();
    numbers.push(...(JSON.stringify(made.proof).match(/\d{20,}/g) ?? []));
  }
  expect(new Set(numbers).size).toBe(2 * 24);
});

test("a wrong witness fails as no-proof, leaks no values, and is confirmed by snarkjs only once", async () => {
  const beforeSnarkjs = vi.fn(async () => {});
  for (let attempt = 0; attempt < 2; attempt++) {
    const error = await threads
      .run({ ...withWrongWitness(small), circuit: "small" }, undefined, beforeSnarkjs)
      .catch((e) => e);
    expect(error).toMatchObject({ code: "no-proof", fault: "task" });
    expect(error.message).toMatch(/^the witness does not satisfy the proving key of small\. \D+$/);
  }
  expect([beforeSnarkjs.mock.calls.length, faults]).toEqual([1, []]);
});

test("the gate check distinguishes valid from invalid witnesses when the key is read in several chunks", async () => {
  const check = async ({ task_files }: ThreadJob) =>
    violatedGates(
      large.zkey,
      await readProvingKey(large.zkey),
      await readWitness(task_files?.witness ?? "", 0),
    );
  expect(await check(large.job)).toBeUndefined();
  expect(await check(withWrongWitness(large))).toBeDefined();
});

test("a wrong witness is blamed on the task even with no public signals, where snarkjs would crash", async () => {
  const circuit = await make({ gates: 6, publics: 0 }, 3);
  await expect(threads.run(withWrongWitness(circuit))).rejects.toMatchObject({
    code: "no-proof",
    fault: "task",
  });
  expect(await threads.run(circuit.job)).toMatchObject({ type: "proved", public_inputs: [] });
});

test("a bug in the built-in prover isn't blamed on the task, even with no public signals", async () => {
  const circuit = await make({ gates: 40, publics: 0, sums: [4, 9] }, 6);
  // Simulate a prover bug by swapping two coefficients that the built-in prover reads. The key's evaluations
  // at the gates are unchanged, so the witness still passes the gate check.
  const zkey = changedSections(circuit.zkey, PLONK_SECTION, (section) => swap(section("Ql"), 0, 32));
  const job = { ...circuit.job, files: { zkey } };
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(threads.run(job)).rejects.toMatchObject({ fault: "machine", retryable: true });
  expect(await inThisThread(job, true)).toMatchObject({ code: "prover-crashed" });
});

test("a built-in prover failure is reported, and later proofs with that key use snarkjs", async () => {
  onTestFinished(() => void faults.splice(0));
  // The built-in prover loads a key with two swapped coefficients, which we repair before snarkjs reads it.
  const zkey = changed((section) => swap(section("Ql"), 0, 32));
  const repair = vi.fn(async () => copyFileSync(small.zkey, zkey));
  expect(await threads.run(jobWith(zkey), undefined, repair)).toMatchObject({ type: "proved" });
  expect([faults, threads.triesBuiltIn(zkey)]).toEqual([[small.job.circuit], false]);
});

test("an invalid proof from snarkjs is neither delivered nor blamed on the built-in prover", async () => {
  const zkey = changed((section) => swap(section("powers"), 64, 64));
  await expect(threads.run(jobWith(zkey))).rejects.toMatchObject({ code: "no-proof" });
  expect(faults).toEqual([]);
});

test("a canceled proof is aborted, and the next one is valid", async () => {
  await threads.run(large.job);
  const stop = new AbortController();
  const proving = threads.run(large.job, stop.signal);
  setImmediate(() => stop.abort());
  await expect(proving).rejects.toMatchObject({ name: "AbortError" });
  expect(await threads.run(large.job, undefined, noSnarkjs)).toMatchObject({ type: "proved" });
});

test("snarkjs proves if the built-in prover is off", async () => {
  const off = startThreads(1, 1, { off: true });
  onTestFinished(() => off.close());
  const beforeSnarkjs = vi.fn(async () => {});
  expect(await off.run(small.job, undefined, beforeSnarkjs)).toMatchObject({ type: "proved" });
  expect(beforeSnarkjs).toHaveBeenCalledOnce();
});

/** Creates a sparse key file whose sections are sized for `domain` gates, and returns its path. */
function keyOfSize(domain: number): string {
  const zkey = changed((section) => section("header").writeUInt32LE(domain, HEADER.domain));
  const { Qm, Ql, Qr, Qo, Qc, sigma, lagrange, powers } = PLONK_SECTION;
  for (const id of [Qm, Ql, Qr, Qo, Qc, lagrange]) appendEmptySection(zkey, id, 160 * domain);
  appendEmptySection(zkey, sigma, 480 * domain);
  appendEmptySection(zkey, powers, 64 * (domain + 6));
  return zkey;
}

test("an oversized key falls back to snarkjs, with snarkjs's memory estimate and a warning", async () => {
  expect((await estimateOf({ zkey: keyOfSize(GATES_MAX) }, BUILT_IN)).demand.built_in).toBeDefined();
  const zkey = keyOfSize(2 * GATES_MAX);
  expect(await estimateOf({ zkey }, BUILT_IN)).toEqual({
    demand: { bytes: 4 * statSync(zkey).size },
    warning: expect.stringContaining("more than 2^20 gates"),
  });
  const stop = () => Promise.reject(new Error("snarkjs is next"));
  await expect(threads.run(jobWith(zkey), undefined, stop)).rejects.toThrow("snarkjs is next");
  expect(threads.triesBuiltIn(zkey)).toBe(false);
});

test("the memory reservation covers everything that key loading and proving allocate", async () => {
  const circuit = await circuitMaker(directory, 12)({ gates: 4_096, publics: 1, sums: [4_000] }, 4);
  const { demand, loadBytes, proofBytes } = await measureMemory(circuit);
  expect(proofBytes).toBeLessThanOrEqual(demand.bytes);
  expect(proofBytes).toBeGreaterThan(0.8 * demand.bytes);
  expect(loadBytes).toBeLessThanOrEqual(demand.bytes + (demand.built_in?.key_bytes ?? 0));
});

test("a frequently used PLONK key gets precomputed points, and is evicted when memory is low", async () => {
  const key = await loadPlonkKey(large.zkey, await readProvingKey(large.zkey));
  const { msm_sizes } = proveUnchecked(key, await loadWitness(large.witness, key.header), ALONE);
  let spareBytes = Infinity;
  const keys = new KeyCache(() => spareBytes);
  onTestFinished(() => keys.close());
  async function use(read = async () => key) {
    const used = await keys.begin("key");
    const { bases } = (await keys.load(used, read)) as typeof key;
    keys.end(used);
    return bases.powers.precomputation;
  }
  await use();
  for (let proof = 0; proof < 20; proof++) keys.count("key", msm_sizes);
  await expect.poll(() => use(), { timeout: 60_000 }).toBeDefined();

  // Idle keys may use only half of the spare memory, so with 1.8 times its size to spare, this key must be
  // evicted.
  const keyBytes = (await estimateOf({ zkey: large.zkey }, BUILT_IN)).demand.built_in?.key_bytes ?? 0;
  spareBytes = 1.8 * keyBytes;
  await use();
  keys.end(await keys.begin(undefined));
  const read = vi.fn(async () => key);
  await use(read);
  expect(read).toHaveBeenCalledOnce();
});

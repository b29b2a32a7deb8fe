// Tests PLONK in the proving threads: blinding, verification, the fallback to snarkjs, size limits and
// corrupt keys.

import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { proveBuiltIn } from "../../../worker-sim/prover/built-in/checked.ts";
import { Helpers } from "../../../worker-sim/prover/built-in/helpers.ts";
import { KeyCache } from "../../../worker-sim/prover/built-in/key-cache.ts";
import { proveUnchecked } from "../../../worker-sim/prover/built-in/protocols.ts";
import { GATES_MAX } from "../../../worker-sim/prover/common/limits.ts";
import { loadWitness } from "../../../worker-sim/prover/common/reading.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { PLONK_SECTION, readProvingKey, readWitness } from "../../../worker-sim/prover/files/binary-files.ts";
import { estimateOf } from "../../../worker-sim/prover/memory-estimate.ts";
import { violatedGates } from "../../../worker-sim/prover/plonk/gates.ts";
import { loadPlonkKey } from "../../../worker-sim/prover/plonk/key.ts";
import response from "../../../worker-sim/prover/thread/main.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { appendEmptySection } from "../../circuits/trapdoor-key.ts";
import { changedSections, directory } from "../groth16/changed-keys.ts";
import { startSnarkjs } from "../snarkjs.ts";
import { type Circuit, circuitMaker, HEADER } from "./circuits.ts";

const BUILT_IN = { rapidsnark: false, built_in: true };
const faults: string[] = [];
const threads = startThreads(1, 2, { onFault: (circuit) => faults.push(circuit) });
afterAll(() => threads.close());

await startSnarkjs();
const make = circuitMaker(directory, 9);
/** A small circuit with 12 witness signals and 2 additions. */
const small = await make({ gates: 6, publics: 1, sums: [4] }, 1);
const large = await make({ gates: 512, publics: 1, sums: [500] }, 2);

type SectionOf = (name: keyof typeof PLONK_SECTION | "header") => Buffer;
const changed = (change: (section: SectionOf) => unknown) =>
  changedSections(small.zkey, PLONK_SECTION, change);
const jobWith = (zkey: string): ThreadJob => ({ ...small.job, task_id: zkey, files: { zkey } });
/**
 * Runs a proving thread's code in the current thread, because `npm run mutate` can't inject faults into other
 * threads. This always proves with snarkjs.
 */
const inThisThread = (job: ThreadJob) => response({ ...job, cores: 1 });
const noSnarkjs = () => expect.unreachable("snarkjs was asked to prove");
const flip = (bytes: Buffer, at: number) => bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);

function swap(bytes: Buffer, at: number, length: number): void {
  const [first, second] = [bytes.subarray(at, at + length), bytes.subarray(at + length, at + 2 * length)];
  Buffer.concat([second, first]).copy(bytes, at);
}

function withWrongWitness({ job, witness }: Circuit): ThreadJob {
  const content = readFileSync(witness);
  flip(content, content.length - 32);
  writeFileSync(`${witness}.wrong`, content);
  return { ...job, task_files: { witness: `${witness}.wrong` } };
}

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

test("the built-in prover returns nothing for a wrong witness", async () => {
  const key = await loadPlonkKey(small.zkey, await readProvingKey(small.zkey));
  const witness = await readWitness(withWrongWitness(small).task_files?.witness ?? "", 0);
  const { link, end } = new Helpers(1).begin();
  expect(await proveBuiltIn(key, witness, link).finally(end)).toBeUndefined();
});

test("a wrong witness is blamed on the task even with no public signals, where snarkjs would crash", async () => {
  const circuit = await make({ gates: 6, publics: 0 }, 3);
  await expect(threads.run(withWrongWitness(circuit))).rejects.toMatchObject({
    code: "no-proof",
    fault: "task",
  });
  const fallback = await inThisThread({ ...withWrongWitness(circuit), is_fallback: true });
  expect(fallback).toMatchObject({ type: "failed", code: "no-proof" });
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
  expect(await inThisThread({ ...job, is_fallback: true })).toMatchObject({ code: "prover-crashed" });
});

test.skipIf(process.platform !== "linux")("snarkjs leaves no file open after a wrong witness", async () => {
  const circuit = await make({ gates: 6, publics: 1 }, 5);
  expect(await inThisThread(withWrongWitness(circuit))).toMatchObject({ type: "failed", code: "no-proof" });
  const links = readdirSync("/proc/self/fd").map((descriptor) => `/proc/self/fd/${descriptor}`);
  const paths = links.filter((link) => existsSync(link)).map((link) => readlinkSync(link));
  expect(paths.filter((path) => path.includes(circuit.job.circuit))).toEqual([]);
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
  expect(await inThisThread(jobWith(zkey))).toMatchObject({ type: "failed", code: "no-proof" });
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

test.each<[string, (section: SectionOf) => unknown, string]>([
  ["more public signals than gates", (s) => s("header").writeUInt32LE(7, HEADER.publics), "impossible sizes"],
  ["too few signals", (s) => s("header").writeUInt32LE(3, HEADER.signals), "impossible sizes"],
  ["more gates than its domain", (s) => s("header").writeUInt32LE(9, HEADER.gates), "impossible sizes"],
  ["a domain of 12", (s) => s("header").writeUInt32LE(12, HEADER.domain), "impossible sizes"],
  ["a huge domain", (s) => s("header").writeUInt32LE(2 ** 31, HEADER.domain), "section Qm has 1280 bytes"],
  ["another number of gates", (s) => s("header").writeUInt32LE(7, HEADER.gates), "section A has 24 bytes"],
  [
    "another number of additions",
    (s) => s("header").writeUInt32LE(3, HEADER.additions),
    "section additions has",
  ],
  [
    "another number of public signals",
    (s) => s("header").writeUInt32LE(2, HEADER.publics),
    "section lagrange has",
  ],
  [
    "an addition of its own result",
    (s) => s("additions").writeUInt32LE(13, 72 + 4),
    "addition 1 has an index",
  ],
  ["a wire outside the signals", (s) => s("C").writeUInt32LE(14, 20), "gate 5 of its section C has an index"],
  ["a changed selector", (s) => flip(s("Qc"), 255), "coefficients in its section Qc"],
  ["a changed permutation", (s) => flip(s("sigma"), 2 * 1_280), "coefficients in its section sigma"],
  ["a point off the curve", (s) => flip(s("powers"), 13 * 64), "point 13 of its section powers is not on"],
  ["an erased point", (s) => s("powers").fill(0, 64, 128), "a point of its section powers is zero"],
  ["a commitment off the curve", (s) => flip(s("header"), HEADER.Qm), "Qm is not on the curve"],
  ["overlapping cosets", (s) => s("header").fill(0, HEADER.k1, HEADER.k1 + 32), "distinct cosets"],
])("a key with %s is reported as corrupt", async (_, change, message) => {
  expect(await inThisThread({ ...jobWith(changed(change)), load_key: true })).toMatchObject({
    type: "failed",
    code: "key-mismatch",
    message: expect.stringMatching(new RegExp(`is damaged: .*${message}`)),
  });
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

/**
 * Returns the result of `run`, and the total size of the Float64Arrays and Uint32Arrays that it allocated.
 */
async function withAllocations<Result>(run: () => Result): Promise<[Awaited<Result>, number]> {
  const buffers = new Set<ArrayBufferLike>();
  for (const name of ["Float64Array", "Uint32Array"] as const) {
    function construct(Real: typeof Float64Array, parameters: unknown[]) {
      const array = Reflect.construct(Real, parameters);
      buffers.add(array.buffer);
      return array;
    }
    vi.stubGlobal(name, new Proxy<object>(globalThis[name], { construct }));
  }
  try {
    return [await run(), [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)];
  } finally {
    vi.unstubAllGlobals();
  }
}

const ALONE = { cores: () => 1, offer() {} };

test("the memory reservation covers everything that key loading and proving allocate", async () => {
  const { zkey, witness } = await circuitMaker(directory, 12)({ gates: 4_096, publics: 1, sums: [4_000] }, 4);
  const header = await readProvingKey(zkey);
  const { demand } = await estimateOf({ zkey }, BUILT_IN);
  const key = await loadPlonkKey(zkey, header);
  const prove = async () => proveUnchecked(key, await loadWitness(witness, header.witness_size), ALONE);
  const [, loadBytes] = await withAllocations(() => loadPlonkKey(zkey, header));
  const [, proofBytes] = await withAllocations(prove);
  expect(proofBytes).toBeLessThanOrEqual(demand.bytes);
  expect(proofBytes).toBeGreaterThan(0.8 * demand.bytes);
  expect(loadBytes).toBeLessThanOrEqual(demand.bytes + (demand.built_in?.key_bytes ?? 0));
});

test("a frequently used PLONK key gets precomputed points, and is evicted when memory is low", async () => {
  const key = await loadPlonkKey(large.zkey, await readProvingKey(large.zkey));
  const { msm_sizes } = proveUnchecked(key, await loadWitness(large.witness, key.header.witness_size), ALONE);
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

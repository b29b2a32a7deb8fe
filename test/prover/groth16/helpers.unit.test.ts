// Tests how helper threads are shared between proofs. A proof's work is split into parts, and the tests pause
// each proof by holding back its first part, so that they don't depend on thread timing.

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { supportsAvx2 } from "../../../prover/common/avx2.ts";
import { groupOf } from "../../../prover/common/buckets.ts";
import type { Help } from "../../../prover/common/help.ts";
import { SCALAR_WORDS } from "../../../prover/common/limbs.ts";
import { sharedArray } from "../../../prover/common/msm.ts";
import { loadWitness } from "../../../prover/common/reading.ts";
import { beginLoan, giveBack } from "../../../prover/common/reused-memory.ts";
import { sharedCode } from "../../../prover/common/shared-code.ts";
import { abandon, createProgress, isFinished, runNextPart } from "../../../prover/common/stages.ts";
import { emptyWitness, readProvingKey, WITNESS_HEAD_BYTES } from "../../../prover/files/binary-files.ts";
import { proofOf, unblinded } from "../../../prover/groth16/blinding.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { computeMsms, createWork, msmSizesOf, type Work } from "../../../prover/groth16/proof.ts";
import { quotientWorkspace } from "../../../prover/groth16/quotient.ts";
import { Helpers } from "../../../prover/runtime/helpers.ts";
import { circuitFiles } from "../../circuits/index.ts";
import { seeded } from "../../proofs/random.ts";
import { startPausedProof, unblindedProof } from "./on-threads.ts";

const { zkey } = circuitFiles("bits");
const key = await loadKey(zkey, await readProvingKey(zkey));
const PATIENCE = { timeout: 100_000 };

function witnessOf(seed: number): Uint32Array {
  const [random, witness] = [seeded(seed), sharedArray(Uint32Array, key.header.witness_size * SCALAR_WORDS)];
  for (const i of witness.keys()) witness[i] = random.below(2 ** 28);
  return witness;
}

const [first, second] = [witnessOf(1), witnessOf(2)];
const expected = [await unblindedProof(key, first, 1), await unblindedProof(key, second, 1)];

const workers = new Set<Worker>();
function track(worker: Worker): void {
  workers.add(worker.once("exit", () => workers.delete(worker)));
}
process.on("worker", track);
afterAll(() => void process.off("worker", track));

function helpersFor(cores: number): Helpers {
  const helpers = new Helpers(cores);
  onTestFinished(() => helpers.close());
  return helpers;
}

test("a running proof takes over the core of a job that finishes", async () => {
  const helpers = helpersFor(2);
  const other = helpers.begin();
  const proof = startPausedProof(helpers, key, first, 2);
  // Let the proof's request for helpers arrive, which happens in the next turn of the event loop.
  for (let turn = 0; turn < 2; turn++) await new Promise(setImmediate);
  expect(workers.size).toBe(0);
  await other.end();
  await proof.joinedBy(1);
  proof.release();
  await expect.poll(() => isFinished(proof.work.progress), PATIENCE).toBe(true);
  expect(proof.finish()).toBe(expected[0]);
});

test("a helper thread finishes its current part and then yields its core to a new job", async () => {
  const helpers = helpersFor(2);
  const proof = startPausedProof(helpers, key, first, 2);
  await proof.joinedBy(1);
  const left = Promise.all(Array.from(workers, (worker) => once(worker, "message")));
  helpers.begin();
  proof.release();
  await left;
  expect(proof.joined()).toBe(1);
  expect(proof.finish()).toBe(expected[0]);
});

test("canceling a proof terminates only its own helpers, and other proofs remain correct", async () => {
  const helpers = helpersFor(4);
  const [cancelled, other] = [
    startPausedProof(helpers, key, first, 2),
    startPausedProof(helpers, key, second, 2),
  ];
  await Promise.all([cancelled.joinedBy(1), other.joinedBy(1)]);
  await cancelled.end();
  expect(workers.size).toBe(1);
  other.release();
  expect(other.finish()).toBe(expected[1]);
});

test("a proof fails instead of hanging when one of its helper threads dies", async () => {
  const proof = startPausedProof(helpersFor(2), key, first, 2);
  await proof.joinedBy(1);
  await Promise.all(Array.from(workers, (worker) => worker.terminate()));
  expect(proof.work.progress.counters[1]).toBeLessThan(0);
  proof.release();
  expect(proof.finish).toThrow("a helper has failed");
});

test("a proof that has lost a helper is computed again without helpers", () => {
  const { verifying_key } = key.header as never;
  const proofWith = (help?: Help<Work>) =>
    proofOf(unblinded(computeMsms(key, first, help).msms, verifying_key));
  const offer = vi.fn((work: Work) => abandon(work.progress));
  expect(proofWith({ cores: () => 2, offer })).toEqual(proofWith());
  expect(offer).toHaveBeenCalledOnce();
});

test("a proof's buffers are reused unless it has lost a helper, because others may still write to them", () => {
  const reused = [() => {}, (work: Work) => abandon(work.progress)].map((offer) => {
    using _loan = beginLoan();
    computeMsms(key, first, { cores: () => 2, offer });
    return giveBack();
  });
  expect(reused).toEqual([true, false]);
});

test("a stage doesn't start until another thread has finished the previous stage", async () => {
  const written = sharedArray(Int32Array, 1);
  const seen: unknown[] = [];
  const stages = [
    { parts: 1, run() {} },
    { parts: 1, run: () => void seen.push(written[0]) },
  ];
  const progress = createProgress(stages);
  // The other thread has claimed the first part, and finishes it only after this thread has claimed the
  // second.
  progress.counters[0] = 1;
  const script = `const { counters, written } = require("node:worker_threads").workerData;
    while (Atomics.load(counters, 0) < 2);
    written[0] = 7;
    Atomics.add(counters, 1, 1);
    Atomics.notify(counters, 1);`;
  const other = new Worker(script, { eval: true, workerData: { ...progress, written } });
  runNextPart(stages, progress);
  await once(other, "exit");
  expect(seen).toEqual([7]);
});

test("a proof requests helper threads once if a core is idle, and not at all if every core is busy", () => {
  const offersWith = (cores: number) => {
    const offers: Work[] = [];
    computeMsms(key, first, { cores: () => cores, offer: (work) => offers.push(work) });
    return offers.length;
  };
  expect([offersWith(1), offersWith(2)]).toEqual([0, 1]);
});

function buffersIn(value: unknown): ArrayBufferLike[] {
  if (ArrayBuffer.isView(value)) return [value.buffer];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(buffersIn) : [];
}

test("two proofs share only the key's buffers, and never write to them", async () => {
  const ofKey = new Set(buffersIn(key));
  const contentOfKey = () =>
    Buffer.concat(Array.from(ofKey, (buffer) => new Uint8Array(buffer))).toString("hex");
  const before = contentOfKey();
  const offers: Work[] = [];
  const file = emptyWitness(key.header).fill(7, WITNESS_HEAD_BYTES);
  for (let proof = 0; proof < 2; proof++) {
    const witness = await loadWitness(file, key.header);
    computeMsms(key, witness, { cores: () => 2, offer: (work) => offers.push(work) });
  }
  const own = offers.flatMap((work) => [...new Set(buffersIn(work))]).filter((buffer) => !ofKey.has(buffer));
  expect(own.length).toBeGreaterThan(8);
  expect(new Set(own).size).toBe(own.length);
  expect(contentOfKey() === before).toBe(true);
});

test("the message to a helper has as many buffers for 96 threads as for two", () => {
  const buffersFor = (threads: number) => buffersIn(createWork(key, first, msmSizesOf(key, first), threads));
  expect(buffersFor(96)).toHaveLength(buffersFor(2).length);
});

test("a helper that receives the proving thread's code compiles none of its own", async () => {
  const entry = new URL("../../../prover/runtime/helper.ts", import.meta.url).href;
  const script = `import(${JSON.stringify(entry)}).then(() => {
    WebAssembly.Module = undefined;
    require("node:worker_threads").parentPort.postMessage("loaded");
  });`;
  const helper = new Worker(script, { eval: true });
  onTestFinished(async () => void (await helper.terminate()));
  await once(helper, "message");
  const work = createWork(key, first, msmSizesOf(key, first), 2);
  helper.postMessage({ type: "join", work, recalled: sharedArray(Int32Array, 1), code: sharedCode() });
  await once(helper, "message");
  expect(isFinished(work.progress)).toBe(true);
});

test("data that one witness leaves in a thread's memory doesn't affect the next proof", async () => {
  const memories = [quotientWorkspace("bn128").doubles, groupOf("bn128", 1).doubles];
  await unblindedProof(key, first, 1);
  const afterFirst = memories.map((doubles) => doubles.slice());
  await unblindedProof(key, second, 1);
  // Overwrite every value that differs between the two witnesses with NaN. If the next proof read any of
  // them, the NaN would propagate to its result.
  let poisoned = 0;
  for (const [m, doubles] of memories.entries()) {
    for (let i = 0; i < doubles.length; i++) {
      if (Object.is(doubles[i], afterFirst[m]?.[i])) continue;
      doubles[i] = Number.NaN;
      poisoned++;
    }
  }
  expect(poisoned).toBeGreaterThan(10_000);
  expect(await unblindedProof(key, first, 1)).toBe(expected[0]);
});

test("AVX2 is used only on x64 processors that have it, and with a tested version of Node", () => {
  const machine = {
    arch: "x64",
    node_version: "26.5.0",
    cpuinfo: "model\t: 1\nflags\t\t: fma avx avx2 bmi2\n",
  };
  const others = [
    { arch: "arm64" },
    { node_version: "24.21.0" },
    { node_version: "25.0.0" },
    { node_version: "27.0.0" },
    { cpuinfo: "flags\t\t: fma avx bmi2\n" },
    { cpuinfo: "" },
  ];
  expect(supportsAvx2(machine)).toBe(true);
  expect(supportsAvx2({ ...machine, node_version: "26.10.0" })).toBe(true);
  expect(others.filter((other) => supportsAvx2({ ...machine, ...other }))).toEqual([]);
});

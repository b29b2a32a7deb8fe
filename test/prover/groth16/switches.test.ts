// Tests when a key switches to derived points, and that problems with those points can't fail a task. It
// takes hundreds of proofs to trigger a derivation, so the first tests replay one real proof's statistics
// against the key cache. The later ones prove on real threads.

import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { loadWitness, publicSignalsOf } from "../../../prover/common/reading.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { derive } from "../../../prover/groth16/derivation.ts";
import { derivationCosts, proofAdditions } from "../../../prover/groth16/domain-costs.ts";
import { type DomainSizes, loadKey } from "../../../prover/groth16/key.ts";
import { computeMsms, createWork, msmSizesOf } from "../../../prover/groth16/proof.ts";
import { isValid } from "../../../prover/runtime/checked.ts";
import { DERIVED_FORMAT, encodeDerived, readDerived } from "../../../prover/runtime/derived-file.ts";
import type { DerivedStore } from "../../../prover/runtime/host.ts";
import { hasDerivedPoints, KeyCache } from "../../../prover/runtime/key-cache.ts";
import { type LoadedKey, proveUnchecked } from "../../../prover/runtime/protocols.ts";
import { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { type Demand, Machine } from "../../../worker-sim/machine/admission-control.ts";
import { createDispatcher } from "../../../worker-sim/prover/dispatch/dispatch.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { estimateOf } from "../../../worker-sim/prover/memory-estimate.ts";
import { witnessOf } from "../../../worker-sim/prover/thread/job-witness.ts";
import type { ThreadResponse } from "../../../worker-sim/prover/thread-job.ts";
import { CIRCUITS, circuitFiles, recorded } from "../../circuits/index.ts";
import { changedKey, directory } from "./changed-keys.ts";
import { changeFile, storeIn, withWrongPoints } from "./derived-points.ts";

const files = circuitFiles("bits");
const { zkey } = files;
const job = { circuit: "bits", task_id: "task", input: CIRCUITS.bits.input, files };
const key = await loadKey(zkey, await readProvingKey(zkey));
const derived = derive(key);
const witnessFile = (await witnessOf(job)).file;
const witness = await loadWitness(witnessFile, key.header);
const counted = computeMsms(key, witness);
const msmSizes = Object.entries(counted.msm_sizes);
const costs = derivationCosts(key);
const { on_coset, on_domain } = proofAdditions(key, msmSizes, counted.domain_sizes);
/**
 * How many proofs it takes for the time saved by derived points to pay for deriving them, ignoring thread
 * startup.
 */
const BREAK_EVEN = Math.floor(costs.derive.additions / (on_coset - on_domain));
const KEY_BYTES = [
  key.terms,
  ...Object.values(key.bases).flatMap(({ points, indexes }) => [points, indexes]),
].reduce((sum, { byteLength }) => sum + byteLength, 0);
const SLOW = { timeout: 110_000, interval: 5 };

function open(disk = storeIn(directory), machine?: Machine) {
  const memory = { spare_bytes: Infinity };
  const switches: string[] = [];
  const keys = new KeyCache(() => (machine ?? memory).spare_bytes, {
    store: disk.store,
    fallbacks: machine,
    onSwitch: (_, source) => switches.push(source),
  });
  onTestFinished(() => keys.close());
  const read = vi.fn(async () => key);
  /** Simulates the given number of proofs, and returns whether they used derived points. */
  async function prove(proofs = 1, domainSizes: DomainSizes = counted.domain_sizes): Promise<boolean> {
    const use = await keys.begin(zkey);
    const loaded = (await keys.load(use, read)) ?? expect.unreachable();
    for (let i = 0; i < proofs; i++)
      keys.countOnDomain(zkey, { circuit: "bits", msm_sizes: msmSizes, domain_sizes: domainSizes });
    keys.end(use);
    return hasDerivedPoints(loaded);
  }
  return { keys, memory, switches, read, prove, file: disk.pathOf(zkey) };
}

function withFile(points = derived) {
  const disk = storeIn(directory);
  disk.put(zkey, points);
  return disk;
}

function withFullDisk() {
  const disk = storeIn(directory);
  return { ...disk, store: { ...disk.store, save: async () => false } };
}

/** Counts the threads that start from now on. */
function threadStarts(): () => number {
  const onStart = vi.fn();
  process.on("worker", onStart);
  onTestFinished(() => void process.off("worker", onStart));
  return () => onStart.mock.calls.length;
}

/**
 * Waits for the next new thread to exit. This can take minutes on a busy machine, because a derivation thread
 * runs at the lowest priority.
 */
function nextThreadExit(): Promise<unknown> {
  return new Promise((resolve) => process.once("worker", (thread) => thread.once("exit", resolve)));
}

test("points are derived once a key is used enough to justify it, and a later pool reads them from disk", async () => {
  const disk = storeIn(directory);
  const { prove, switches, file } = open(disk);
  const [starts, exit] = [threadStarts(), nextThreadExit()];
  await prove(BREAK_EVEN - 20);
  await sleep(200);
  expect(starts()).toBe(0);
  expect(await prove(BREAK_EVEN)).toBe(false);
  await expect.poll(() => prove().then(starts), SLOW).toBe(1);
  await exit;
  await expect.poll(() => prove(), SLOW).toBe(true);
  // The file must depend only on the key, and not on any witness.
  expect(readFileSync(file).equals(Buffer.concat([...encodeDerived(file, derived).content]))).toBe(true);
  const next = open(disk);
  await next.prove(2);
  await expect.poll(() => next.prove(), SLOW).toBe(true);
  expect([switches, next.switches, starts()]).toEqual([["derived"], ["cached"], 1]);
}, 600_000);

test("a key switches to derived points only if they save at least 10%, and switches back when they stop helping", async () => {
  const { prove, switches } = open(withFile());
  let U = 0;
  while (proofAdditions(key, msmSizes, { U, Q: U }).on_domain < 0.92 * on_coset) U++;
  await prove(1_000, { U, Q: U });
  await sleep(200);
  expect(switches).toEqual([]);
  await expect.poll(() => prove(), SLOW).toBe(true);
  await prove(50, { U: 1_024, Q: 1_024 });
  expect(await prove(0)).toBe(false);
});

test("a precomputation is freed if its derived points are evicted before it finishes", async () => {
  const { keys, prove } = open(withFile());
  await expect.poll(() => prove(), SLOW).toBe(true);
  const exit = nextThreadExit();
  for (let proof = 0; proof < 2_000; proof++) keys.count(zkey, [["U", 1_024]]);
  await prove(50, { U: 1_024, Q: 1_024 });
  expect(await prove(0)).toBe(false);
  // Open the channel only now, so that it doesn't see the garbage collection triggered by the eviction.
  const collections = new BroadcastChannel("troika: collect garbage");
  onTestFinished(() => collections.close());
  const onCollect = vi.fn();
  collections.onmessage = onCollect;
  await exit;
  await expect.poll(() => onCollect).toHaveBeenCalled();
}, 600_000);

test("derived points are evicted before their key, and are later reloaded from disk", async () => {
  const { keys, memory, prove, read, switches } = open(withFile());
  await expect.poll(() => prove(), SLOW).toBe(true);
  // Idle keys may use half of the spare memory. That leaves enough for this key, but not for its derived
  // points.
  memory.spare_bytes = 2 * KEY_BYTES;
  keys.end(await keys.begin("another"));
  expect(await prove(0)).toBe(false);
  expect(read).toHaveBeenCalledOnce();
  memory.spare_bytes = Infinity;
  await expect.poll(() => prove(), SLOW).toBe(true);
  expect(switches).toEqual(["cached", "cached"]);
});

test("reloading derived points backs off exponentially if they keep being evicted", async () => {
  const { keys, memory, prove } = open(withFile());
  for (const patience of [1, 4, 16, 64]) {
    await prove(Math.ceil((patience * costs.read.additions) / (on_coset - on_domain)) - 1);
    await sleep(100);
    expect(await prove(0)).toBe(false);
    await prove();
    await expect.poll(() => prove(0), SLOW).toBe(true);
    memory.spare_bytes = 2 * KEY_BYTES;
    keys.end(await keys.begin("another"));
    memory.spare_bytes = Infinity;
  }
});

test("the reload backoff shrinks again while the derived points are in use", async () => {
  const { keys, memory, prove } = open(withFile());
  const proofsPerRead = Math.ceil(costs.read.additions / (on_coset - on_domain));
  for (let evictions = 0; evictions < 6; evictions++) {
    await prove(4 * proofsPerRead);
    await expect.poll(() => prove(0), { timeout: 10_000 }).toBe(true);
    await prove(20 * proofsPerRead);
    memory.spare_bytes = 2 * KEY_BYTES;
    keys.end(await keys.begin("another"));
    memory.spare_bytes = Infinity;
  }
}, 60_000);

test("derived points are no longer the first to be evicted once their file has been deleted", async () => {
  const { keys, memory, prove, file } = open(withFile());
  await expect.poll(() => prove(), SLOW).toBe(true);
  rmSync(file);
  memory.spare_bytes = KEY_BYTES + costs.read.bytes;
  keys.end(await keys.begin(undefined));
  expect(await prove(0)).toBe(true);
});

test("points that aren't on disk survive memory pressure that would evict an ordinary idle key", async () => {
  const { keys, memory, prove, read, switches } = open(withFullDisk());
  /**
   * Briefly reserves all but `spareBytes` of the memory, as a snarkjs fallback does after a wrong witness.
   */
  async function reserveAllBut(spareBytes: number): Promise<void> {
    memory.spare_bytes = spareBytes;
    keys.end(await keys.begin(undefined));
    memory.spare_bytes = Infinity;
  }
  const [starts, exit] = [threadStarts(), nextThreadExit()];
  await prove(2 * BREAK_EVEN);
  await expect.poll(starts, SLOW).toBe(1);
  // The running derivation needs more than half of these 100 MB, which exceeds what an ordinary idle key may
  // use.
  await reserveAllBut(100e6);
  await exit;
  await expect.poll(() => prove(0), SLOW).toBe(true);
  await reserveAllBut(KEY_BYTES + costs.read.bytes);
  expect([await prove(0), read.mock.calls.length, switches]).toEqual([true, 1, ["derived"]]);
  await reserveAllBut(KEY_BYTES);
  expect(await prove(0)).toBe(false);
}, 600_000);

const { signal } = new AbortController();

function demandOf(fallbackBytes: number): Demand {
  return { bytes: 200e6, built_in: { zkey, key_bytes: 0, fallback_bytes: fallbackBytes } };
}

test("a wrong witness neither stops a derivation nor evicts points that aren't on disk", async () => {
  const machine = new Machine({ memory_gb: 1 });
  const { keys, prove, read, switches } = open(withFullDisk(), machine);
  // Together, snarkjs and one other proof would leave no memory.
  const enter = () => machine.enter(demandOf(800e6), signal);
  const runJob = async () => keys.end(await keys.begin(undefined));
  async function confirmWrongWitness(): Promise<void> {
    const [earlier, wrong] = [await enter(), await enter()];
    const snarkjs = wrong.fallBack().then(runJob);
    await sleep(0);
    earlier.leave();
    await snarkjs;
    const later = enter().then(({ leave }) => runJob().then(leave));
    await sleep(0);
    wrong.leave();
    await later;
  }
  const [starts, exit] = [threadStarts(), nextThreadExit()];
  await prove(2 * BREAK_EVEN);
  await expect.poll(starts, SLOW).toBe(1);
  await confirmWrongWitness();
  await prove(0);
  expect(read).toHaveBeenCalledOnce();
  await exit;
  await expect.poll(() => prove(0), SLOW).toBe(true);
  await confirmWrongWitness();
  expect([await prove(0), switches, starts()]).toEqual([true, ["derived"], 1]);
}, 600_000);

test.each([
  ["doesn't start if snarkjs alone would need its memory", 950e6, 0],
  ["starts if snarkjs is too large ever to run", 1_050e6, 1],
])("a derivation %s", async (_, fallbackBytes, expected) => {
  const machine = new Machine({ memory_gb: 1 });
  const { prove } = open(undefined, machine);
  const starts = threadStarts();
  (await machine.enter(demandOf(fallbackBytes), signal)).leave();
  await prove(2 * BREAK_EVEN);
  await sleep(200);
  if (expected > 0) await expect.poll(starts, SLOW).not.toBe(0);
  expect(starts()).toBe(expected);
});

test("an idle key is evicted before a derivation is stopped", async () => {
  const { keys, memory, prove } = open();
  const [starts, exit] = [threadStarts(), nextThreadExit()];
  await prove(2 * BREAK_EVEN);
  await expect.poll(starts, SLOW).toBe(1);
  const read = vi.fn(async () => ({ ...key, terms: new SharedArrayBuffer(30e6) }));
  // The idle key fits in half of 100 MB, but not together with the derivation.
  for (const spareBytes of [Infinity, 100e6, Infinity]) {
    memory.spare_bytes = spareBytes;
    const use = await keys.begin(spareBytes === Infinity ? "idle" : undefined);
    if (use.path !== undefined) await keys.load(use, read);
    keys.end(use);
  }
  expect(read).toHaveBeenCalledTimes(2);
  await exit;
  await expect.poll(() => prove(0), SLOW).toBe(true);
}, 600_000);

test("a derivation needs spare memory, and stops when a proof needs that memory or the pool closes", async () => {
  const { keys, memory, prove, switches, file } = open();
  const exits: Promise<unknown>[] = [];
  const onStart = (thread: NodeJS.EventEmitter) => exits.push(new Promise((end) => thread.once("exit", end)));
  process.on("worker", onStart);
  onTestFinished(() => void process.off("worker", onStart));
  memory.spare_bytes = 10e6;
  await prove(2 * BREAK_EVEN);
  await sleep(200);
  expect(exits).toHaveLength(0);
  function needMemory(): Promise<unknown> {
    memory.spare_bytes = 10e6;
    return prove(0);
  }
  for (const [nth, stop] of [needMemory, () => keys.close()].entries()) {
    memory.spare_bytes = Infinity;
    await expect.poll(() => prove(2 * BREAK_EVEN).then(() => exits.length), SLOW).toBe(nth + 1);
    await stop();
    await exits[nth];
  }
  expect([switches, existsSync(file)]).toEqual([[], false]);
}, 120_000);

test.each<[string, (content: Buffer) => Uint8Array]>([
  ["a flipped bit", (content) => content.map((byte, at) => (at === 5_000 ? byte ^ 1 : byte))],
  ["a missing end", (content) => content.subarray(0, -1)],
  ["no content", () => new Uint8Array()],
  ["a huge count", (content) => content.fill(0xff, 0, 4)],
  ["the points of another key", () => Buffer.concat([...encodeDerived("another", derived).content])],
])("a derived points file with %s is deleted instead of being used", async (_, change) => {
  const { prove, switches, file } = open(withFile());
  changeFile(file, change);
  await expect.poll(() => prove().then(() => existsSync(file)), SLOW).toBe(false);
  expect(switches).toEqual([]);
});

test("the memory estimates cover both the derived points and the proofs that use them", async () => {
  const switched = { ...key, bases: { ...key.bases, ...derived } };
  const { matrix, quotient } = createWork(switched, witness, msmSizesOf(switched, witness), 1);
  const bytes = [matrix, witness, ...Object.values(quotient)].reduce(
    (sum, array) => sum + array.byteLength,
    0,
  );
  const { demand } = await estimateOf({ zkey }, { rapidsnark: false, built_in: true });
  expect(bytes).toBeLessThan(demand.bytes);
  const expected = { curve: "bn128", bytes: costs.read.bytes, is_shifted: key.rows.is_shifted } as const;
  expect(await readDerived(withFile().pathOf(zkey), expected)).toEqual(derived);
});

function openThreads(points = derived) {
  const disk = withFile(points);
  const events: string[] = [];
  const { run, close } = startThreads(1, 1, {
    store: disk.store,
    onSwitch: (_, source) => events.push(source),
    onBadPoints: () => events.push("bad points"),
    onFault: () => events.push("fault"),
  });
  onTestFinished(close);
  const beforeSnarkjs = vi.fn(async () => {});
  async function prove(): Promise<string[]> {
    expect(await run(job, undefined, beforeSnarkjs)).toMatchObject({
      public_inputs: recorded("bits").public_inputs,
    });
    return events;
  }
  return { run, prove, beforeSnarkjs, file: disk.pathOf(zkey) };
}

test("incorrect derived points are discarded, and the proof is retried without falling back to snarkjs", async () => {
  const { prove, beforeSnarkjs, file } = openThreads(withWrongPoints(derived));
  await expect.poll(prove, SLOW).toEqual(["cached", "bad points"]);
  expect(await prove()).toEqual(["cached", "bad points"]);
  expect([existsSync(file), beforeSnarkjs.mock.calls]).toEqual([false, []]);
}, 120_000);

test("proofs with derived points are valid, and a wrong witness doesn't cause the points to be discarded", async () => {
  const { run, prove, file } = openThreads();
  await expect.poll(prove, SLOW).toEqual(["cached"]);
  const wrong = changedKey(zkey, () => {});
  changeFile(wrong, () => Buffer.from(witnessFile).fill(7, witnessFile.length - 32, witnessFile.length - 24));
  const failing = run({ ...job, input: undefined, task_files: { witness: wrong } });
  await expect(failing).rejects.toMatchObject({ code: "no-proof" });
  expect([await prove(), existsSync(file)]).toEqual([["cached"], true]);
}, 120_000);

/**
 * Sets up a dispatcher with a fake thread, which calls `fail` whenever it is given derived points. Returns a
 * function that runs proofs and returns the events so far.
 */
function failingWithPoints(fail: () => ThreadResponse, store?: DerivedStore) {
  const events: string[] = [];
  const dispatcher = createDispatcher(
    async (order) => {
      if (order.operation === "load-key") return { type: "loaded", key };
      if ("key" in order && hasDerivedPoints(order.key)) return fail();
      // Leave `msm_sizes` empty, so that no precomputation thread is started.
      const sizes = { msm_sizes: [], domain_sizes: counted.domain_sizes };
      return { type: "proved", proof: {}, public_inputs: [], duration_ms: 1, ...sizes };
    },
    { store, onSwitch: (_, source) => events.push(source), onBadPoints: () => events.push("bad points") },
  );
  onTestFinished(() => dispatcher.close());
  return async (count: number) => {
    for (let i = 0; i < count; i++) expect((await dispatcher.run(job)).type).toBe("proved");
    return events;
  };
}

test.each(["prover-crashed", "out-of-memory"] as const)(
  "the error %s during a proof with derived points doesn't fail the task or delete the points file",
  async (code) => {
    const disk = withFile();
    const proveMany = failingWithPoints(() => {
      throw new ProverError(code, "it has failed");
    }, disk.store);
    await expect
      .poll(() => proveMany(1).then((events) => events.slice(0, 2)), SLOW)
      .toEqual(["cached", "cached"]);
    expect(existsSync(disk.pathOf(zkey))).toBe(true);
  },
);

test("derived points are dropped after an out-of-memory error, even if retrying without them also failed", async () => {
  let hasPoints = false;
  let hasMemory = true;
  const dispatcher = createDispatcher(
    async (order) => {
      if (order.operation === "load-key") return { type: "loaded", key };
      hasPoints ||= "key" in order && hasDerivedPoints(order.key);
      if (!hasMemory) throw new ProverError("out-of-memory", "it has failed");
      const sizes = { msm_sizes: [], domain_sizes: counted.domain_sizes };
      return { type: "proved", proof: {}, public_inputs: [], duration_ms: 1, ...sizes };
    },
    { store: withFile().store },
  );
  onTestFinished(() => dispatcher.close());
  await expect.poll(() => dispatcher.run(job).then(() => hasPoints), SLOW).toBe(true);
  hasMemory = false;
  await expect(dispatcher.run(job)).rejects.toMatchObject({ code: "out-of-memory" });
  [hasPoints, hasMemory] = [false, true];
  await dispatcher.run(job);
  expect(hasPoints).toBe(false);
});

test("points aren't derived again after they have produced an invalid proof", async () => {
  const proveMany = failingWithPoints(() => ({ type: "unproved" }));
  const [starts, exit] = [threadStarts(), nextThreadExit()];
  await proveMany(2 * BREAK_EVEN);
  await expect.poll(() => proveMany(1).then(starts), SLOW).toBe(1);
  await exit;
  await expect.poll(() => proveMany(1), SLOW).toEqual(["derived", "bad points"]);
  await proveMany(3 * BREAK_EVEN);
  await sleep(200);
  expect(starts()).toBe(1);
}, 600_000);

test("a key on BLS12-381 switches to derived points, within its estimate, and its proofs stay valid", async () => {
  const scheme = { protocol: "groth16", curve: "bls12381" } as const;
  const other = circuitFiles("shapes", scheme);
  const plain = await loadKey(other.zkey, await readProvingKey(other.zkey));
  const points = derive(plain);
  const bytes = Object.values(points).reduce(
    (sum, { points, indexes }) => sum + points.byteLength + indexes.byteLength,
    0,
  );
  expect(derivationCosts(plain).read.bytes).toBe(bytes);
  const disk = storeIn(directory);
  disk.put(other.zkey, points);
  const keys = new KeyCache(() => Infinity, { store: disk.store });
  onTestFinished(() => keys.close());
  const use = await keys.begin(other.zkey);
  const load = async () => (await keys.load(use, async () => plain)) ?? expect.unreachable();
  await load();
  keys.countOnDomain(other.zkey, { circuit: "shapes", msm_sizes: [], domain_sizes: { U: 0, Q: 0 } });
  await expect.poll(() => load().then(hasDerivedPoints), SLOW).toBe(true);
  const switched = await load();
  expect(switched.bases).toMatchObject(points);
  await expectValidProof(switched, other);
});

test("the points that 0.17.0 cached still give a valid proof", async () => {
  const shapes = circuitFiles("shapes");
  const plain = await loadKey(shapes.zkey, await readProvingKey(shapes.zkey));
  // A pool looks only for files of its own format. If that changes, it derives the points again.
  const file = join(import.meta.dirname, `shapes.derived-${DERIVED_FORMAT}`);
  const expected = { ...derivationCosts(plain).read, ...plain.rows, curve: "bn128" } as const;
  const bases = { ...plain.bases, ...(await readDerived(file, expected)) };
  await expectValidProof({ ...plain, bases }, shapes);
});

async function expectValidProof(loaded: LoadedKey, shapes: typeof files): Promise<void> {
  const { file } = await witnessOf({ ...job, input: CIRCUITS.shapes.input, files: shapes });
  const values = await loadWitness(file, loaded.header);
  const { proof } = proveUnchecked(loaded, values, { cores: () => 1, offer() {} });
  const made = { proof, public_inputs: publicSignalsOf(values, loaded.header.verifying_key.nPublic) };
  expect(isValid(loaded.header, made)).toBe(true);
}

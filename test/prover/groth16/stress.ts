// `npm run trial -- prover-stress [--proofs 10000 --seed 1 --no-avx2]` looks for crashes of V8 and for races
// between the proving threads.
//
// Three threads and three helpers prove tiny circuits with changing keys and real witness calculators. A
// fifth of the proofs use PLONK on BN254, and another fifth use BLS12-381. Some jobs are cancelled, some have
// a wrong witness, and some go to snarkjs. One key switches to derived points, whose file on disk is
// sometimes missing, damaged or wrong.
// The run fails on a crash, a hang, a wrong result or a needless fallback to snarkjs.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { mkdtempSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { supportsAvx2 } from "../../../prover/common/avx2.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import type { ThreadJob } from "../../../worker-sim/prover/thread-job.ts";
import { CIRCUITS, circuitFiles, recorded } from "../../circuits/index.ts";
import { seeded } from "../../proofs/random.ts";
import { startSnarkjs } from "../../worker-sim/snarkjs.ts";
import { storeIn, withWrongPoints } from "./derived-points.ts";

const [THREADS, CORES] = [3, 4];
/** A job that takes longer than this is considered hung, even on a busy machine. */
const HANG_MS = 180_000;
/** The circuits to prove. Only `bits` is large enough to use helper threads. */
const NAMES = ["mul", "nopub", "shapes", "bus", "busarr", "grid", "bits"] as const;
const PLONK = { protocol: "plonk", curve: "bn128" } as const;

const { values: flags } = parseArgs({
  options: {
    proofs: { type: "string", default: "10000" },
    seed: { type: "string", default: "1" },
    "no-avx2": { type: "boolean", default: false },
  },
});
const random = seeded(Number(flags.seed));
const counts = {
  proofs: 0,
  cancelled: 0,
  wrong_witnesses: 0,
  plonk: 0,
  bls12381: 0,
  snarkjs: 0,
  dropped_keys: 0,
  switches: 0,
  spoiled_files: 0,
  bad_points: 0,
};
const failures: string[] = [];
const avx2 = !flags["no-avx2"] && supportsAvx2();
const directory = mkdtempSync(join(tmpdir(), "troika-stress-"));
process.on("exit", () => rmSync(directory, { recursive: true }));
const disk = storeIn(directory);
const { run, forget, close } = startThreads(THREADS, CORES, {
  avx2,
  store: disk.store,
  onSwitch: () => counts.switches++,
  onBadPoints: () => counts.bad_points++,
  onUnusable: (reason) => failures.push(reason),
  onFault: (circuit) => failures.push(`needless fallback for ${circuit}`),
});

// Import these late, because `startThreads` must set its V8 flags before any of the prover's WebAssembly is
// compiled.
const { circuitMaker } = await import("../plonk/circuits.ts");
const { derive } = await import("../../../prover/groth16/derivation.ts");
const { loadKey } = await import("../../../prover/groth16/key.ts");
await startSnarkjs();
await startSnarkjs("bls12381");
/** A PLONK circuit that is large enough to use helper threads. */
const helped = await circuitMaker(directory, 8)({ gates: 256, publics: 2, sums: [40] }, Number(flags.seed));
const helpedOnBls = await circuitMaker(
  directory,
  7,
  "bls12381",
)({ gates: 128, publics: 2 }, Number(flags.seed));
const switching = circuitFiles("bits").zkey;
const derived = derive(await loadKey(switching, await readProvingKey(switching)));
disk.put(switching, derived);

function jobOf(name: (typeof NAMES)[number]): ThreadJob {
  return { circuit: name, task_id: "stress", input: CIRCUITS[name].input, files: circuitFiles(name) };
}

/**
 * Runs a job, and checks that the proof belongs to that job's witness. The threads have already verified the
 * proof itself.
 */
async function expectProof(job: ThreadJob, publicInputs: readonly string[], signal?: AbortSignal) {
  const made = await run(job, signal);
  deepEqual(made.type === "proved" && made.public_inputs, publicInputs);
}

async function prove(): Promise<void> {
  const name = random.pick(NAMES);
  const s = random.below(1e6);
  if (random.below(5) === 0) await proveWithPlonk(s);
  else if (random.below(4) === 0) await proveOnBls12381(s);
  else if (name === "mul") await expectProof({ ...jobOf(name), input: { p: 2, s } }, [String(2 * s), "2"]);
  else await expectProof(jobOf(name), recorded(name).public_inputs);
  counts.proofs++;
  if (counts.proofs % 1_000 === 0) console.log(JSON.stringify(counts));
}

async function cancel(): Promise<void> {
  try {
    const { job, public_inputs } = random.pick([helped, { ...recorded("bits"), job: jobOf("bits") }]);
    await expectProof(job, public_inputs, abortedAfter(random.below(60)));
  } catch (error) {
    equal(error instanceof Error ? error.name : error, "AbortError");
    counts.cancelled++;
  }
}

function abortedAfter(ms: number): AbortSignal {
  const abort = new AbortController();
  setTimeout(() => abort.abort(), ms);
  return abort.signal;
}

async function proveWrongWitness(): Promise<void> {
  const files = {
    ...random.pick([circuitFiles("mul"), circuitFiles("mul", PLONK)]),
    wasm: circuitFiles("mul2").wasm,
  };
  await rejects(run({ ...jobOf("mul"), task_id: crypto.randomUUID(), files }), { code: "no-proof" });
  counts.wrong_witnesses++;
}

async function proveWithPlonk(s: number): Promise<void> {
  const mul = { ...jobOf("mul"), files: circuitFiles("mul", PLONK), input: { p: 2, s } };
  if (random.below(3) === 0) await expectProof(helped.job, helped.public_inputs);
  else await expectProof(mul, [String(2 * s), "2"]);
  counts.plonk++;
}

async function proveOnBls12381(s: number): Promise<void> {
  const files = circuitFiles("mul", { protocol: "groth16", curve: "bls12381" });
  if (random.below(5) === 0) await expectProof(helpedOnBls.job, helpedOnBls.public_inputs);
  else await expectProof({ ...jobOf("mul"), files, input: { p: 2, s } }, [String(2 * s), "2"]);
  counts.bls12381++;
}

async function proveWithSnarkjs(): Promise<void> {
  const files = circuitFiles("mul", { protocol: "fflonk", curve: "bn128" });
  await expectProof({ ...jobOf("mul"), files }, recorded("mul").public_inputs);
  counts.snarkjs++;
}

async function dropKey(): Promise<void> {
  forget(random.pick([helped.zkey, ...NAMES.map((name) => circuitFiles(name).zkey)]));
  counts.dropped_keys++;
}

/**
 * Replaces the derived points file with an intact or damaged one, or deletes it. Then evicts the key, so that
 * the file is read again.
 */
async function replaceDerivedPoints(): Promise<void> {
  const kind = random.pick(["intact", "intact", "wrong", "truncated", "missing"]);
  disk.put(switching, kind === "wrong" ? withWrongPoints(derived) : derived);
  if (kind === "wrong") counts.spoiled_files++;
  if (kind === "truncated") truncateSync(disk.pathOf(switching), 1_000);
  if (kind === "missing") rmSync(disk.pathOf(switching), { force: true });
  forget(switching);
}

/** Special events, each with its frequency per 1,000 steps. All other steps are ordinary proofs. */
const EVENTS = [
  [4, cancel],
  [4, proveWrongWitness],
  [4, proveWithSnarkjs],
  [10, dropKey],
  [10, replaceDerivedPoints],
] as const;
const STEPS = EVENTS.flatMap(([chances, event]) => Array.from({ length: chances }, () => event));

/**
 * Runs random steps until the trial is over. It pauses occasionally, so that the pool alternates between
 * being full and having idle cores.
 */
async function call(): Promise<void> {
  while (counts.proofs < Number(flags.proofs) && failures.length === 0) {
    const watchdog = setTimeout(() => {
      console.error(`a job hangs after ${JSON.stringify(counts)}`);
      process.exit(1);
    }, HANG_MS);
    await (STEPS[random.below(1_000)] ?? prove)();
    clearTimeout(watchdog);
    if (random.below(20) === 0) await sleep(random.below(100));
  }
}

await Promise.all(Array.from({ length: THREADS }, call)).finally(close);
deepEqual(failures, []);
ok(counts.bad_points <= counts.spoiled_files, "intact derived points have made an invalid proof");
console.log(`passed ${avx2 ? "with" : "without"} AVX2 on Node ${process.version}: ${JSON.stringify(counts)}`);

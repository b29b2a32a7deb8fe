/**
 * Measures how much of the time a pool keeps a GPU prover proving, while tasks are waiting.
 *
 *     node bench/busy-prover.ts [--runs 5] [--against REF] [--rows REGEXP]
 *
 * The prover is a stand-in that takes a fixed time and no CPU (provers/stand-in.ts). Everything else is real:
 * the pool calculates each witness with the circuit's wasm, and the cluster verifies each proof. Every run
 * starts a fresh pool, and ignores its first tasks. The rest still use the original calculator, at least at
 * first. `--against` also measures the pool of another commit, in turns with this one and on this
 * checkout's cluster.
 *
 * The first run builds the circuits, which takes a few minutes.
 */
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createClient } from "../src/client/index.ts";
import { ready, startCluster } from "../test/cluster/harness.ts";
import { checkOut } from "../test/support/checkout.ts";
import { removeOnExit } from "../test/support/children.ts";
import { addCircuit } from "../testing/add-circuit.ts";
import { startThreads } from "../worker-sim/prover/dispatch/threads.ts";
import type { ThreadJob } from "../worker-sim/prover/thread-job.ts";
import { lineOf } from "./figure.ts";
import { startSlowLink } from "./interfaces/slow-link.ts";
import { startPool } from "./pool.ts";
import { poseidonJob } from "./provers/poseidon-chain.ts";
import { sha256Job } from "./provers/sha256.ts";

/** The short case measures at least ten seconds, so that it includes a periodic heartbeat. */
const CASES = [
  { name: "50 ms proofs", proof_ms: 50, warm_up: 40, measured: 200, job: () => poseidonJob(24, "groth16") },
  { name: "2 s proofs of SHA-256", proof_ms: 2_000, warm_up: 3, measured: 3, job: () => sha256Job(8) },
];
const ROUND_TRIPS_MS = [0, 80];
const SUBMITTED_AT_ONCE = 20;
const STAND_IN = join(import.meta.dirname, "provers/stand-in.ts");

const { values: flags } = parseArgs({
  options: { runs: { type: "string", default: "5" }, against: { type: "string" }, rows: { type: "string" } },
});
const directory = removeOnExit(mkdtempSync(join(tmpdir(), "troika-bench-")));
const [RESPONSE, TIMES, PROVERS_FILE] = [
  join(directory, "response"),
  join(directory, "times"),
  join(directory, "provers.json"),
];
const cluster = await startCluster();
const client = createClient({ url: cluster.url });
let submitted = 0;

/** Registers the circuit, times its witness, and makes the proof that the stand-in returns for all tasks. */
async function prepare(job: ThreadJob): Promise<void> {
  await addCircuit({ url: cluster.url, token: undefined }, job.circuit, { ...job.files, unchecked: true });
  const threads = startThreads(1);
  const proved = await threads.run(job);
  const witnessMs: number[] = [];
  while (witnessMs.length < 5) {
    const beganMs = performance.now();
    await threads.assist({ ...job, operation: "write-witness", path: join(directory, "witness") });
    witnessMs.push(performance.now() - beganMs);
  }
  await threads.close();
  console.log(
    lineOf({ name: `a witness of ${job.circuit}`, unit: "ms", better: "lower", samples: witnessMs }),
  );
  if (proved.type !== "proved") throw new Error(`${job.circuit} has no proof`);
  writeFileSync(RESPONSE, JSON.stringify({ proof: proved.proof, public: proved.public_inputs }));
}

/** Returns the percentage of the time that the stand-in was proving. */
async function measure(
  { proof_ms, warm_up, measured }: (typeof CASES)[number],
  { circuit, input }: ThreadJob,
  url: string,
  checkout: URL | undefined,
): Promise<number> {
  const entry = { run: [process.execPath, STAND_IN, String(proof_ms), RESPONSE, TIMES], job: "{witness}" };
  writeFileSync(PROVERS_FILE, JSON.stringify({ circuits: { [circuit]: entry } }));
  const submit = async () => {
    // An empty array makes the input unique without setting any signal, so the same proof fits every task.
    const task = { input: { ...Object(input), [`task_${++submitted}`]: [] } };
    return (await client.tasks.submit(circuit, task)).task_id;
  };
  const taskIds: string[] = [];
  for (let left = warm_up + measured; left > 0; left -= SUBMITTED_AT_ONCE)
    taskIds.push(...(await Promise.all(Array.from({ length: Math.min(left, SUBMITTED_AT_ONCE) }, submit))));
  const variables = { PROVERS_FILE, CIRCUITS: circuit, ARTIFACTS_DIR: join(directory, "cache") };
  const pool = startPool(url, `pool-${submitted}`, availableParallelism(), checkout, variables);
  // Don't compete with the pool for the CPU by following each task.
  await sleep(taskIds.length * proof_ms);
  for (const taskId of taskIds.toReversed()) {
    const { status, error } = await client.tasks.wait(taskId, { timeout_ms: 600_000 });
    if (status !== "completed") throw new Error(`task ${taskId} is ${status}: ${error}`);
  }
  await pool.close();
  const all: [start: number, end: number][] = JSON.parse(readFileSync(TIMES, "utf8"));
  if (all.length !== taskIds.length)
    throw new Error(`one program made ${all.length} of ${taskIds.length} proofs`);
  const provingMs = all.slice(warm_up).reduce((sum, [start, end]) => sum + end - start, 0);
  return (100 * provingMs) / (Number(all.at(-1)?.[1]) - Number(all[warm_up - 1]?.[1]));
}

try {
  await ready(cluster);
  const other = flags.against && (await checkOut(flags.against, (text) => console.log(`# ${text}`)));
  const sides = [
    { suffix: "", checkout: undefined, target: { must: 95 } },
    ...(other ? [{ suffix: `, ${flags.against}`, checkout: new URL("..", other.entry), target: {} }] : []),
  ];
  for (const one of CASES) {
    const nameOf = (roundTripMs: number) =>
      `${one.name}, ${roundTripMs === 0 ? "loopback" : `${roundTripMs} ms round trips`}`;
    const roundTrips = ROUND_TRIPS_MS.filter((ms) => new RegExp(flags.rows ?? "").test(nameOf(ms)));
    if (roundTrips.length === 0) continue;
    const job = one.job();
    await prepare(job);
    for (const roundTripMs of roundTrips) {
      const link = roundTripMs === 0 ? undefined : await startSlowLink(cluster.url, roundTripMs);
      const results = sides.map((side) => ({ ...side, samples: [] as number[] }));
      for (let run = 0; run < Number(flags.runs); run++)
        for (const { checkout, samples } of results)
          samples.push(await measure(one, job, link?.url ?? cluster.url, checkout));
      await link?.close();
      for (const { suffix, target, samples } of results)
        console.log(
          lineOf({ name: nameOf(roundTripMs) + suffix, unit: "%", better: "higher", ...target, samples }),
        );
    }
  }
} finally {
  await cluster.stop();
}

// Measures the CPU time of an end-to-end task, from input to verified proof, in real pools that use either
// the wasm calculator or a witness command. This includes the pool's child processes and requests, but not
// the cluster.
//
// The baseline (the "peer") is the same native calculator plus rapidsnark with its key kept loaded. The
// cluster verifies the peer's proofs, so its time excludes verification.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../../test/cluster/harness.ts";
import { addCircuit } from "../../testing/add-circuit.ts";
import type { ThreadProof } from "../../worker-sim/prover/thread-job.ts";
import { startPool } from "../pool.ts";
import { type Contender, printComparison, proveMany, timeInterleaved } from "./compare.ts";

const CORES = availableParallelism();
const CIRCUIT = "measured";
/**
 * The number of warm-up proofs per pool. A pool precomputes points and recompiles the calculator only for
 * frequently used circuits.
 */
export const WARM_UP = Number(process.env.WARM_UP ?? 2 * CORES);
export const TASKS_PER_TURN = Number(process.env.TASKS_PER_TURN ?? 2 * CORES);

export type TaskPaths = Readonly<Record<"zkey" | "wasm" | "calculator" | "input", string>>;

/**
 * Builds and starts the rapidsnark baseline.
 *
 * @param installed A directory with `include/prover.h` and `lib/librapidsnark.so`, such as an unpacked
 *   rapidsnark release.
 */
export function peerContender(
  installed: string,
  { zkey, calculator, input }: Omit<TaskPaths, "wasm">,
  directory: string,
  verify: (made: ThreadProof) => Promise<unknown>,
): Contender {
  const [program, lib] = [join(directory, "loaded-rapidsnark"), resolve(installed, "lib")];
  const flags = [`-I${installed}/include`, `-L${lib}`, `-Wl,-rpath,${lib}`, "-lrapidsnark"];
  execFileSync("cc", ["-O2", join(import.meta.dirname, "loaded-rapidsnark.c"), ...flags, "-o", program]);
  const child = spawn(program, [zkey, calculator, input, join(directory, "peer.wtns")], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exit = once(child, "exit");
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    name: "C++ and loaded rapidsnark",
    pid: child.pid ?? 0,
    async prove() {
      child.stdin.write("\n");
      const { done, value } = await lines.next();
      if (done) throw new Error("the peer has ended");
      await verify(JSON.parse(value));
    },
    close() {
      child.stdin.end();
      return exit;
    },
  };
}

interface TaskPools {
  readonly folder: string;
  readonly input: object;
  /** Starts a pool. If `has_command` is set, the pool runs the native calculator as its witness command. */
  addPool(
    name: string,
    options?: { readonly has_command?: boolean; readonly env?: NodeJS.ProcessEnv; readonly checkout?: URL },
  ): Contender;
  /** Starts the rapidsnark baseline if RAPIDSNARK_DIR is set. */
  addPeer(): Contender | undefined;
}

/**
 * Starts a cluster, registers the circuit and calls `use`. Afterward, stops the cluster and any contenders
 * that `use` added.
 */
export async function withTaskPools(
  paths: TaskPaths,
  use: (pools: TaskPools) => Promise<void>,
): Promise<void> {
  const { zkey, wasm, calculator } = paths;
  const input: object = JSON.parse(readFileSync(paths.input, "utf8"));
  const directory = mkdtempSync(join(tmpdir(), "troika-bench-"));
  const cluster = await startCluster();
  const client = createClient({ url: cluster.url, retry_for_ms: 600_000 });
  const started: Contender[] = [];
  let submitted = 0;

  const addPool: TaskPools["addPool"] = (name, { has_command, env, checkout } = {}) => {
    const PROVERS_FILE = join(directory, `${name}.json`);
    const circuits = has_command ? { [CIRCUIT]: { witness: [calculator, "{input}", "{witness}"] } } : {};
    writeFileSync(PROVERS_FILE, JSON.stringify({ circuits }));
    const variables = {
      PROVERS_FILE,
      LABELS: `witness=${name}`,
      ARTIFACTS_DIR: join(directory, "cache"),
      RAPIDSNARK: "",
      ...env,
    };
    async function prove(): Promise<void> {
      // A duplicate task would reuse the first one's result. Adding an empty array makes the input unique
      // without setting any signal.
      const task = { input: { ...input, [`task_${++submitted}`]: [] }, requires: { witness: name } };
      const { task_id } = await client.tasks.submit(CIRCUIT, task);
      const { status, error } = await client.tasks.wait(task_id, { timeout_ms: 600_000 });
      if (status !== "completed") throw new Error(`task ${task_id} is ${status}: ${error}`);
    }
    const pool = {
      name: `pool with ${name}`,
      prove,
      ...startPool(cluster.url, name, CORES, checkout, variables),
    };
    started.push(pool);
    return pool;
  };

  function addPeer(): Contender | undefined {
    const { RAPIDSNARK_DIR } = process.env;
    if (!RAPIDSNARK_DIR) return undefined;
    const peer = peerContender(RAPIDSNARK_DIR, paths, directory, async ({ proof, public_inputs }) => {
      const { valid, reason } = await client.circuits.verify({
        circuit: CIRCUIT,
        proof,
        public_inputs: [...public_inputs],
      });
      if (!valid) throw new Error(`the peer's proof is invalid: ${reason}`);
    });
    started.push(peer);
    return peer;
  }

  try {
    await ready(cluster);
    await addCircuit({ url: cluster.url, token: undefined }, CIRCUIT, { zkey, wasm, unchecked: true });
    await use({ folder: directory, input, addPool, addPeer });
  } finally {
    for (const { close } of started) await close();
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}

export function compareWholeTasks(paths: TaskPaths): Promise<void> {
  return withTaskPools(paths, async ({ addPool, addPeer }) => {
    const provers = [addPool("wasm"), addPool("command", { has_command: true })];
    for (const pool of provers) await proveMany(pool, WARM_UP);
    const peer = addPeer();
    if (peer) provers.push(peer);
    for (const prover of provers) await proveMany(prover, CORES);
    printComparison(basename(paths.zkey), provers, await timeInterleaved(provers, TASKS_PER_TURN));
  });
}

// Measures the CPU time of an end-to-end task, from input to verified proof, in real pools that use either
// the wasm calculator or a witness command. This includes the pool's child processes and requests, but not
// the cluster.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../../test/cluster/harness.ts";
import { addCircuit } from "../../testing/add-circuit.ts";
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

interface TaskPools {
  readonly folder: string;
  readonly input: object;
  /** Starts a pool. If `has_command` is set, the pool runs the native calculator as its witness command. */
  addPool(
    name: string,
    options?: { readonly has_command?: boolean; readonly env?: NodeJS.ProcessEnv; readonly checkout?: URL },
  ): Contender;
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

  try {
    await ready(cluster);
    await addCircuit({ url: cluster.url, token: undefined }, CIRCUIT, { zkey, wasm, unchecked: true });
    await use({ folder: directory, input, addPool });
  } finally {
    for (const { close } of started) await close();
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}

export function compareWholeTasks(paths: TaskPaths): Promise<void> {
  return withTaskPools(paths, async ({ addPool }) => {
    const provers = [addPool("wasm"), addPool("command", { has_command: true })];
    for (const pool of provers) await proveMany(pool, WARM_UP);
    printComparison(basename(paths.zkey), provers, await timeInterleaved(provers, TASKS_PER_TURN));
  });
}

// Measures the CPU time that a real pool's main thread spends on each small task. That thread pulls, spools
// and delivers every task, so it limits the pool's throughput however many cores are proving.

import { createClient } from "../../src/client/index.ts";
import { PATIENT_TIMING } from "../../test/support/timing.ts";
import { startWorkerd } from "../../test/support/workerd.ts";
import { lineOf } from "../figure.ts";
import { startPool } from "../pool.ts";
import { proveMany, timeInterleaved } from "./compare.ts";
import { mainThreadMs } from "./cpu-time.ts";

const [THREADS, WARM_UP, TASKS_PER_ROUND] = [4, 300, 100];

export async function measureMainThread(): Promise<void> {
  const cluster = await startWorkerd(PATIENT_TIMING);
  const { tasks } = createClient({ url: cluster.url });
  let submitted = 0;
  async function prove(): Promise<void> {
    const { task_id } = await tasks.submit("preimage", { preimage: [String(++submitted), "1"] });
    const { status, error } = await tasks.wait(task_id, { timeout_ms: 600_000 });
    if (status !== "completed") throw new Error(`task ${task_id} is ${status}: ${error}`);
  }
  const pool = { name: "pool", prove, ...startPool(cluster.url, "pool", THREADS) };
  try {
    await proveMany(pool, WARM_UP, 4 * THREADS);
    const [samples = []] = await timeInterleaved([pool], TASKS_PER_ROUND, 4 * THREADS, mainThreadMs);
    console.log(
      lineOf({ name: "the main thread's CPU time per task", unit: "ms", better: "lower", samples }),
    );
    const rates = samples.map((ms) => 1_000 / ms);
    console.log(
      lineOf({ name: "the pool's limit, MODELLED", unit: "tasks/s", better: "higher", samples: rates }),
    );
  } finally {
    await pool.close();
    await cluster.close();
  }
}

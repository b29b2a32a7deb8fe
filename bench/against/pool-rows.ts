/**
 * Benchmarks real Merkle proofs from submission to verification. Each version uses its own pool, with one
 * slot per core.
 */
import { availableParallelism } from "node:os";
import { createClient } from "../../src/client/index.ts";
import { startPool } from "../pool.ts";
import { cpuMs } from "../vitals.ts";
import type { Reading, Row } from "./rows.ts";

const CORES = availableParallelism();
/**
 * Some cores sit idle while the last proofs finish. With this many proofs per core, that barely affects the
 * result.
 */
const PROOFS_PER_CORE = 5;

function proving(
  name: string,
  tasks: number,
  turns: Pick<Row, "times" | "warmups">,
  reading: (ms: number) => Reading,
): Row {
  return {
    name,
    ...turns,
    lasting: true,
    async open(start) {
      const cluster = await start();
      const pool = startPool(cluster.url, "bench", CORES, cluster.checkout);
      const client = createClient({ url: cluster.url });
      let submitted = 0;
      async function prove(): Promise<void> {
        const { task_id } = await client.tasks.submitMerkle({ leaves: [String(++submitted), "ab"] });
        const { status, error } = await client.tasks.wait(task_id, { timeout_ms: 150_000 });
        if (status !== "completed") throw new Error(`task ${task_id} is ${status}: ${error}`);
      }
      // Warm up, so that each thread loads its keys and V8 optimizes the code.
      await Promise.all(Array.from({ length: 2 * CORES }, prove));
      return {
        async measure() {
          const [began, before] = [performance.now(), cpuMs(pool.pid)];
          await Promise.all(Array.from({ length: tasks }, prove));
          const figure = reading(performance.now() - began);
          // Don't compare CPU time for a single proof, because the prover may use extra CPU to finish it
          // sooner.
          if (tasks === 1) return [figure];
          const amount = cpuMs(pool.pid) - before;
          return [
            figure,
            { name: `${figure.name}: CPU time`, unit: "ms", better: "lower", amount, per: tasks },
          ];
        },
        async close() {
          await pool.close();
          await cluster.close();
        },
      };
    },
  };
}

const FULL = PROOFS_PER_CORE * CORES;

export const POOL_ROWS: readonly Row[] = [
  proving("one-proof", 1, { times: 2, warmups: 1 }, (ms) => ({
    name: `one proof on an idle pool, ${CORES} cores`,
    unit: "ms",
    better: "lower",
    amount: ms,
    per: 1,
  })),
  proving("full-pool", FULL, { times: 1 }, (ms) => ({
    name: `proofs of a full pool, ${CORES} cores`,
    unit: "/s",
    better: "higher",
    amount: FULL,
    per: ms / 1_000,
  })),
];

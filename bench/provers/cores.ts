// Measures how much faster a single proof runs on several cores than on one, with the key already loaded.

import { availableParallelism } from "node:os";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import { lineOf } from "../figure.ts";
import { AVX2, ROUNDS } from "./compare.ts";

export async function measureOnAllCores(work: string, job: ThreadJob): Promise<void> {
  const cores = availableParallelism();
  // Report no spare memory to disable point precomputation, which would occupy a core in the background.
  const sides = [1, cores].map((count) => startThreads(1, count, { avx2: AVX2, spareBytes: () => 0 }));
  const samples: number[] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    const times: number[] = [];
    for (const { run } of sides) {
      const made = await run(job);
      times.push(made.type === "proved" ? made.duration_ms : Number.NaN);
    }
    const [onOne = 0, onAll = 0] = times;
    // Discard the first round, which includes starting the helper threads and compiling their code.
    if (round > 0) samples.push(onOne / onAll);
  }
  await Promise.all(sides.map(({ close }) => close()));
  console.log(
    lineOf({ name: `${work}: speed on ${cores} cores, measured`, unit: "times", better: "higher", samples }),
  );
}

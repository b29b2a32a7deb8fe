// The proving threads of one checkout, in a process of their own, because V8's flag for AVX2 holds for a whole process.
//
// compare.ts forks this file with the URL of the checkout and the number of cores. Each message is a job, and is answered when it is proved.

import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import type * as threads from "../../worker-sim/prover/dispatch/threads.ts";
import { proverModule } from "./prover-module.ts";

const [checkout, cores] = [process.argv[2], Number(process.argv[3])];
const { startThreads }: typeof threads = await import(proverModule(checkout, "dispatch", "threads.ts"));
const { GROTH16_PROVER } = process.env;
const off = GROTH16_PROVER === "snarkjs";
const { run, close } = startThreads(cores, off ? 1 : cores, {
  off,
  avx2: GROTH16_PROVER !== "built-in-no-avx2",
  onFault(circuit) {
    throw new Error(`the built-in prover has failed at ${circuit}`);
  },
});

process.on("message", async ({ id, job }: { id: number; job: ThreadJob }) => {
  await run(job);
  process.send?.(id);
});
process.on("disconnect", () => void close());

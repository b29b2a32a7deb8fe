// Runs one checkout's proving threads in a separate process, because V8's AVX2 flag is process-wide.
//
// compare.ts forks this file with the checkout's URL and the number of cores. It sends jobs as messages, and
// we reply to each once it is proved.

import type * as threads from "../../worker-sim/prover/dispatch/threads.ts";
import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import { proverModule } from "./prover-module.ts";

const [checkout, cores] = [process.argv[2], Number(process.argv[3])];
const { startThreads }: typeof threads = await import(proverModule(checkout, "dispatch", "threads.ts"));
const { GROTH16_PROVER, DERIVED_FILE } = process.env;
const off = GROTH16_PROVER === "snarkjs";
const { run, close } = startThreads(cores, off ? 1 : cores, {
  off,
  store: { pathFor: () => DERIVED_FILE, save: async () => false },
  onSwitch: (circuit) => console.log(`# ${circuit} has switched to derived points`),
  avx2: GROTH16_PROVER !== "built-in-no-avx2",
  ifma: (GROTH16_PROVER || "built-in") === "built-in",
  onIfmaFault() {
    throw new Error("the IFMA kernel has failed");
  },
  onFault(circuit) {
    throw new Error(`the built-in prover has failed at ${circuit}`);
  },
});

process.on("message", async ({ id, job }: { id: number; job: ThreadJob }) => {
  await run(job);
  process.send?.(id);
});
process.on("disconnect", () => void close());

// Runs one round of many-threads.ts, and prints its `Usage`. PROOFS sets the number of proofs. Linux only.

import { readdirSync, readFileSync } from "node:fs";
import { enableCompileCache } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import type * as threads from "../../worker-sim/prover/dispatch/threads.ts";
import { cpuMs, threadMs } from "./cpu-time.ts";
import { proverModule } from "./prover-module.ts";

/** The CPU times of each proof, and the peak memory of the process. */
export interface Usage {
  readonly mainMs: readonly number[];
  readonly totalMs: readonly number[];
  readonly peakMb: number;
}

function isRunning(thread: string): boolean {
  try {
    return (
      Number(thread) !== process.pid &&
      /\) [RD] /.test(readFileSync(`/proc/self/task/${thread}/stat`, "utf8"))
    );
  } catch {
    // The thread has just exited.
    return false;
  }
}

// The CLI enables this cache too.
enableCompileCache();
const { checkout, cores, avx2, job } = JSON.parse(process.argv[2] ?? "");
const { startThreads }: typeof threads = await import(proverModule(checkout, "dispatch", "threads.ts"));
// Report no spare memory to disable point precomputation, which would run in the background.
const { run, close } = startThreads(1, cores, { avx2, spareBytes: () => 0 });
const [mainMs, totalMs]: [number[], number[]] = [[], []];
while (totalMs.length < Number(process.env.PROOFS ?? 6)) {
  const [mainBefore, totalBefore] = [threadMs(), cpuMs(process.pid)];
  await run(job, undefined, () => Promise.reject(new Error("the built-in prover has failed")));
  // Include the main thread's garbage collection.
  await new Promise(setImmediate);
  mainMs.push(Math.round(threadMs() - mainBefore));
  // Include the helpers that are still starting, compiling or collecting.
  do await sleep(200);
  while (readdirSync("/proc/self/task").some(isRunning));
  totalMs.push(cpuMs(process.pid) - totalBefore);
}
const peakMb = Math.round((1_024 * process.resourceUsage().maxRSS) / 1e6);
console.log(JSON.stringify({ mainMs, totalMs, peakMb } satisfies Usage));
await close();

// Compares the built-in prover with rapidsnark on one Groth16 proof at a time, starting from a witness file.
// Both keep their key loaded and may use all cores. Elapsed time includes verifying the proof for both
// provers, but CPU time includes it only for the built-in one. Elapsed times are only meaningful on an
// otherwise idle machine.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import { type Contender, forkedContender, printComparison, timeInterleaved } from "./compare.ts";
import { peerContender, WARM_UP } from "./whole-task.ts";

const PROOFS_PER_TURN = 3;

export async function compareLoneProofs(work: string, job: ThreadJob, rapidsnark: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "troika-bench-"));
  const witness = join(directory, "witness.wtns");
  const { run, close } = startThreads(1, 1);
  const contenders: Contender[] = [];
  try {
    await run({ ...job, witness_file: witness });
    const fromFile = { ...job, input: undefined, task_files: { witness } };
    // The witness already exists, so give rapidsnark `cp` as its witness calculator.
    const paths = { zkey: job.files?.zkey ?? "", calculator: "/bin/cp", input: witness };
    contenders.push(forkedContender("built-in", new URL("../..", import.meta.url), fromFile), {
      ...peerContender(rapidsnark, paths, directory, (toVerify) => run({ ...job, to_verify: toVerify })),
      name: "loaded rapidsnark",
    });
    for (const { prove } of contenders) for (let i = 0; i < WARM_UP; i++) await prove();
    printComparison(`${work}, CPU time`, contenders, await timeInterleaved(contenders, PROOFS_PER_TURN, 1));
    const elapsed = await timeInterleaved(contenders, PROOFS_PER_TURN, 1, () => performance.now());
    printComparison(`${work}, elapsed time`, contenders, elapsed);
  } finally {
    for (const contender of contenders) await contender.close();
    await close();
    rmSync(directory, { recursive: true });
  }
}

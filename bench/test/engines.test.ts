// Checks that the snarkjs engine is shut down after a large proof. Otherwise it would hold on to that proof's
// memory, which the pool considers free once the proof finishes.

import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { directory } from "../../test/prover/groth16/changed-keys.ts";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import { fittedKey } from "../provers/fitted-key.ts";

type Report = { readonly workers: readonly Report[] };

/** Counts the snarkjs engine's threads, which are children of the proving threads. */
const engineThreads = () =>
  (process.report.getReport() as Report).workers.flatMap(({ workers }) => workers).length;

test("snarkjs keeps its engine after a small proof, and frees it after a large one", {
  timeout: 400_000,
}, async () => {
  const threads = startThreads(1, 2, { off: true });
  onTestFinished(() => threads.close());
  async function prove(paddingGb: number) {
    const { zkey, witness } = fittedKey(join(directory, `key-${paddingGb}`), {
      constraints: 1_000,
      padding_gb: paddingGb,
    });
    const job = { circuit: "fitted", task_id: "task", input: {}, files: { zkey }, task_files: { witness } };
    expect(await threads.run(job)).toMatchObject({ type: "proved" });
  }
  await prove(0);
  expect(engineThreads()).toBe(2);
  // The key's size determines whether a proof counts as large. Padding makes the key large at a much lower
  // proving cost than extra constraints would.
  await prove(0.021);
  await expect.poll(engineThreads).toBe(0);
  await prove(0);
});

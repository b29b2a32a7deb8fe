// Checks that a proving thread never returns an invalid proof, which would let others test guesses about the
// witness.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import {
  ELEMENT_BYTES,
  emptyWitness,
  readProvingKey,
  WITNESS_HEAD_BYTES,
} from "../../../prover/files/binary-files.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { CIRCUITS, circuitFiles, SCHEMES } from "../../circuits/index.ts";
import { directory } from "./changed-keys.ts";

const threads = startThreads(1, 1);
afterAll(() => threads.close());

test.each(SCHEMES)("$protocol on $curve proves 6 = 2·3, but returns no proof for 7 = 2·3", async (scheme) => {
  const files = circuitFiles("mul", scheme);
  const job = { circuit: "mul", task_id: crypto.randomUUID(), input: CIRCUITS.mul.input, files };
  expect(await threads.run(job)).toMatchObject({ type: "proved", public_inputs: ["6", "2"] });

  const content = emptyWitness(await readProvingKey(files.zkey));
  for (const [i, value] of [1, 7, 2, 3].entries()) content[WITNESS_HEAD_BYTES + i * ELEMENT_BYTES] = value;
  const witness = join(directory, "witness.wtns");
  writeFileSync(witness, content);
  await expect(threads.run({ ...job, task_files: { witness } })).rejects.toMatchObject({
    code: "no-proof",
    fault: "task",
  });
});

test("a failed proof is double-checked with snarkjs only once per task, unless that check is interrupted", async () => {
  const files = circuitFiles("mul");
  const content = emptyWitness(await readProvingKey(files.zkey));
  for (const [i, value] of [1, 6, 2, 4].entries()) content[WITNESS_HEAD_BYTES + i * ELEMENT_BYTES] = value;
  const witness = join(directory, "repeated.wtns");
  writeFileSync(witness, content);
  const job = { circuit: "mul", task_id: "a", input: CIRCUITS.mul.input, files, task_files: { witness } };
  const stop = new AbortController();
  await expect(threads.run(job, stop.signal, async () => stop.abort())).rejects.toThrow(/abort/i);
  const asked: string[] = [];
  for (const taskId of ["a", "b", "a", "a", "b"]) {
    const attempt = threads.run({ ...job, task_id: taskId }, undefined, async () => void asked.push(taskId));
    await expect(attempt).rejects.toMatchObject({ code: "no-proof" });
  }
  expect(asked).toEqual(["a", "b"]);
  threads.forget(files.zkey);
  await expect(threads.run(job, undefined, async () => void asked.push("again"))).rejects.toThrow();
  expect(asked).toEqual(["a", "b", "again"]);
  // A later attempt may have a valid witness, for example after a calculator has been fixed.
  expect(await threads.run({ ...job, task_files: {} })).toMatchObject({ type: "proved" });
});

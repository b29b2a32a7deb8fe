import { expect, onTestFinished, test } from "vitest";
import type { LoadedKey } from "../../prover/runtime/protocols.ts";
import { isUnsatisfiedKey } from "../../worker-sim/failures/prover-error.ts";
import { createDispatcher } from "../../worker-sim/prover/dispatch/dispatch.ts";
import { circuitFiles } from "../circuits/index.ts";

test.each([
  [
    "after the built-in prover fails, every snarkjs proof stays within the fallback reservation",
    "unloadable",
    true,
  ],
  ["snarkjs may use all cores for a key that the built-in prover does not accept", "unsuited", false],
] as const)("%s", async (_, type, isFallback) => {
  const seen: unknown[] = [];
  const dispatcher = createDispatcher(async (job) => {
    if (job.operation !== "prove-with-snarkjs") return { type };
    seen.push(job.is_fallback);
    return { type: "proved", proof: {}, public_inputs: [], duration_ms: 1 };
  }, {});
  onTestFinished(() => dispatcher.close());
  const job = { circuit: "mul", task_id: "task", input: {}, files: circuitFiles("mul") };
  await dispatcher.run(job);
  await dispatcher.run(job);
  expect(seen).toEqual([isFallback, isFallback]);
});

test("a key stays loaded between tasks that use a witness command, even with no spare memory", async () => {
  const key = { terms: new SharedArrayBuffer(8), bases: {} } as unknown as LoadedKey;
  for (const msm of ["A", "B", "C", "H"])
    Object.assign(key.bases, { [msm]: { points: new Float64Array(12), indexes: new Uint32Array(1) } });
  let loads = 0;
  const dispatcher = createDispatcher(
    async ({ operation }) => {
      if (operation === "write-signals") return { type: "done" };
      if (operation !== "load-key") return { type: "proved", proof: {}, public_inputs: [], duration_ms: 1 };
      loads++;
      return { type: "loaded", key };
    },
    { spareBytes: () => 0 },
  );
  onTestFinished(() => dispatcher.close());
  for (const taskId of ["a", "b", "c"]) {
    const job = { circuit: "mul", task_id: taskId, input: {}, files: circuitFiles("mul") };
    await dispatcher.assist({ ...job, operation: "write-signals", path: "signals.json", order: 7n });
    await dispatcher.run(job);
  }
  expect(loads).toBe(1);
});

test.each([true, false])(
  "a thread's unsatisfiedKey flag (%s) is preserved regardless of the message",
  async (unsatisfiedKey) => {
    const dispatcher = createDispatcher(
      async () => ({ type: "failed", code: "no-proof", message: "any text", unsatisfiedKey }),
      {},
    );
    onTestFinished(() => dispatcher.close());
    const job = { circuit: "mul", task_id: "task", input: {}, files: circuitFiles("mul") };
    expect(await dispatcher.run(job).catch(isUnsatisfiedKey)).toBe(unsatisfiedKey);
  },
);

import { expect, onTestFinished, test } from "vitest";
import { createDispatcher } from "../../../worker-sim/prover/dispatch.ts";
import { circuitFiles } from "../../circuits/index.ts";

test.each([
  [
    "after a fault of the built-in prover, every proof by snarkjs keeps to a fallback's reservation",
    "unproved",
    true,
  ],
  ["snarkjs may use all cores for a key that the built-in prover does not accept", "unsuited", false],
] as const)("%s", async (_, type, is_fallback) => {
  const seen: unknown[] = [];
  const dispatcher = createDispatcher(async (job) => {
    if (job.load_key) return { type };
    seen.push(job.is_fallback);
    return { type: "proved", proof: {}, public_inputs: [], duration_ms: 1 };
  }, {});
  onTestFinished(() => dispatcher.close());
  const job = { circuit: "mul", task_id: "task", input: {}, files: circuitFiles("mul") };
  await dispatcher.run(job);
  await dispatcher.run(job);
  expect(seen).toEqual([is_fallback, is_fallback]);
});

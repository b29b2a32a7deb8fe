/** What a command's failure says when the pool has stopped it at its time limit. */
import { expect, test } from "vitest";
import { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { scriptedProvers, TASK } from "./scripted.ts";

const { serve } = scriptedProvers();

test("the words of a command never make its timeout the machine's fault", () => {
  for (const words of [
    "cudaMalloc failed: out of memory, continuing on the CPU",
    "no CUDA device",
    "No space left",
  ])
    expect(new ProverError("timed-out", words, { output: words })).toMatchObject({
      fault: "task",
      lacks: undefined,
    });
});

test.each([
  [{}, "The time limit of 0.2 s (max_runtime_ms) was reached."],
  [
    { job: "{output}", load_s: 0.1 },
    "The time limit of 0.2 s (max_runtime_ms) plus 0.1 s (load_s) was reached.",
  ],
])("a timeout names its limit, with the entry %j", async (more, message) => {
  const prover = serve({ run: ["sleep", "600"], ...more });
  await expect(prover.prove({ ...TASK, max_runtime_ms: 200 })).rejects.toThrow(message);
});

/** Tests the error that is reported when the pool stops a command at its time limit. */
import { expect, test } from "vitest";
import { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { scriptedProvers, TASK } from "./scripted-provers.ts";

const { serve } = scriptedProvers();

test("a timeout is never blamed on the machine, whatever the command printed", () => {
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
])("the timeout message states the limit for the entry %j", async (more, message) => {
  const prover = serve({ run: ["sleep", "600"], ...more });
  await expect(prover.prove({ ...TASK, max_runtime_ms: 200 })).rejects.toThrow(message);
});

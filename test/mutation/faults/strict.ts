/** Faults in strict result checking. Each lets a partial result complete a task. */
import { type Mutation, test } from "../mutation.ts";

const STRICT = "test/worker-sim/commands/strict.test.ts";

export const strict: readonly Mutation[] = [
  {
    id: "strict-empty-error",
    fault: "an empty error is a success",
    file: "worker-sim/commands/job-response.ts",
    before: "error === null && exit === 0",
    after: "!error && exit === 0",
    killer: test(STRICT, "an empty error is neither a success nor a failure of the task"),
  },
  {
    id: "strict-any-object",
    fault: "a log line of JSON is a success",
    file: "worker-sim/commands/job-response.ts",
    before: "(isBareSuccess(object) || isResult(object))",
    after: "true",
    killer: test(STRICT, "lines that only resemble a response don't end the job early"),
  },
  {
    id: "strict-exit",
    fault: "the exit of a job program is a success",
    file: "worker-sim/commands/long-running-program.ts",
    before: "flaw: noResponseError(tail.text()), ",
    after: "",
    killer: test(STRICT, "the attempt fails if the program exits during its first job without responding"),
  },
  {
    id: "strict-writer-awaited",
    fault: "a writer that is killed after the success leaves half a result",
    file: "worker-sim/results/result-completeness.ts",
    before: "if (!watch.awaits_writers)",
    after: "if (false)",
    killer: test(STRICT, "the attempt fails if a leftover process still has the result open for writing"),
  },
  {
    id: "strict-late-change",
    fault: "a result that changes during its check is delivered",
    file: "worker-sim/commands/attempt/steps.ts",
    before: "if (change) throw change;",
    after: "",
    killer: test(STRICT, "the attempt fails if the result changes while the check command runs"),
  },
  {
    id: "strict-late-answer",
    fault: "the second answer to one job completes the next",
    file: "worker-sim/commands/attempt/health.ts",
    before: 'longRunning && error.code === "no-proof"',
    after: "longRunning && false",
    killer: test(STRICT, "an early success"),
  },
];

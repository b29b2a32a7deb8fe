/** Faults in the batches and saves of `submit --each`. */
import { type Mutation, test } from "../mutation.ts";

const RUN = "cli/submit/each.ts";
const RESULTS = "cli/submit/result-directory.ts";
const batches = (title: string) => test("test/cli/each-batches.test.ts", title);
const durability = test(
  "test/cli/result-directory.unit.test.ts",
  "concurrent results are on disk before they get their names, and so are the names afterward",
);

export const each: readonly Mutation[] = [
  {
    id: "each-seals-without-secret",
    fault: "the sealed inputs of a batch whose response was lost are proved twice",
    file: RUN,
    before: "{ ...sealing, duplicate_secret: secret }",
    after: "sealing",
    killer: batches("if a batch's response is lost, no input gets two tasks (%s)"),
  },
  {
    id: "each-ignores-old-journal",
    fault: "resuming a sealed run of 0.15.0 proves its inputs twice",
    file: RUN,
    before: "if (journal?.has(input.digest)) return undefined;",
    after: "",
    killer: test(
      "test/cli/each.test.ts",
      "a run that 0.15.0 began resumes, and its hashes and journal leave --out",
    ),
  },
  {
    id: "each-keeps-shared-file",
    fault: "a run's shared file remains for a day after its tasks are deleted",
    file: RUN,
    before: "await this.#files.releaseBatchHolds();",
    after: "",
    killer: batches("a shared file outlives the tasks of the first batch, but not those of the run"),
  },
  {
    id: "each-batch-unbounded",
    fault: "--each keeps hundreds of large inputs in memory",
    file: "cli/submit/batches.ts",
    before: "size += input.size;",
    after: "",
    killer: batches("a batch is limited in bytes"),
  },
  {
    id: "each-record-unflushed",
    fault: "after a power failure, a saved result has no record, and the run can't resume",
    file: RESULTS,
    before: ", this.#flushRecords()]",
    after: "]",
    killer: durability,
  },
  {
    id: "each-shares-begun-flush",
    fault: "a power failure loses a result that was renamed during its directory's flush",
    file: RESULTS,
    before: "      next = undefined;\n      return flush(directory);",
    after: "      return flush(directory).finally(() => { next = undefined; });",
    killer: durability,
  },
];

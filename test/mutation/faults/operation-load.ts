/** Faults in batches of operations, in their deletion, and in the removal of expired records. */
import { type Mutation, test } from "../mutation.ts";

const deletion = (title: string) => test("test/state-machine/operation-deletion.test.ts", title);
const expiry = (title: string) => test("test/state-machine/expiry.test.ts", title);
const load = (title: string) => test("test/replica/operation-load.test.ts", title);
const OPERATIONS = "src/state-machine/apply/operations.ts";
const IMPORT = "src/state-machine/apply/import.ts";

export const operationLoad: readonly Mutation[] = [
  {
    id: "deletes-one-more",
    fault: "the operation after the index is deleted too",
    file: OPERATIONS,
    before: "log_index <= deletedThrough",
    after: "log_index <= deletedThrough + 1",
    killer: deletion(
      "hides exactly those up to the index from every reader, before their records are removed",
    ),
  },
  {
    id: "deletes-the-future",
    fault: "an index beyond the log deletes later operations",
    file: OPERATIONS,
    before: "if (through > last) return",
    after: "if (through > last + 1) return",
    killer: deletion("rejects an index beyond the log, and a lower index brings nothing back"),
  },
  {
    id: "deletion-not-stored",
    fault: "deleted operations return after a restart",
    file: OPERATIONS,
    before: "operations_deleted: this.#deletedThrough",
    after: "operations_deleted: 0",
    killer: deletion(
      "hides exactly those up to the index from every reader, before their records are removed",
    ),
  },
  {
    id: "import-keeps-deletion",
    fault: "an earlier deletion wipes a restored backup",
    file: IMPORT,
    before: "  operations.startImport();\n",
    after: "",
    killer: deletion("brings back every operation, even from a backup that was imported before"),
  },
  {
    id: "repeated-import-ignored",
    fault: "an import reports success without restoring deleted operations",
    file: IMPORT,
    before: " && operations.deletedThrough === 0",
    after: "",
    killer: deletion("brings back every operation, even from a backup that was imported before"),
  },
  {
    id: "backup-saves-deleted",
    fault: "a backup aborts while deleted operations are removed",
    file: "src/state-machine/queries/export.ts",
    before: " && !isGone(record);",
    after: ";",
    killer: deletion("doesn't abort a backup that starts while they are being removed"),
  },
  {
    id: "hidden-operation-unreported",
    fault: "a reader silently misses an operation that hasn't been removed yet",
    file: "src/state-machine/queries/operations.ts",
    before: "    if (isHidden) missing.add(record);\n",
    after: "",
    killer: deletion("report an operation that is hidden but not removed yet, or whose ID was reused"),
  },
  {
    id: "short-operation-uncached",
    fault: "a router's retry commits an expired operation again",
    file: OPERATIONS,
    before: "> this.#state.now + ms;",
    after: "> this.#state.now;",
    killer: expiry("a router's retry of a duplicate doesn't commit it again after the original has expired"),
  },
  {
    id: "commands-expire-in-bulk",
    fault: "a burst of tasks pauses the server after an idle period",
    file: "src/state-machine/apply/expiry.ts",
    before: "operations.expire(FEW_RECORDS);",
    after: "operations.expire();",
    killer: expiry("after a long idle period, clients' commands remove four records of each kind on average"),
  },
  {
    id: "expiry-job-never-runs",
    fault: "expired operations remain after a write",
    file: "src/replica/leader/timed-jobs.ts",
    before: "=> hasExpiredRecords,",
    after: "=> !hasExpiredRecords && hasExpiredRecords,",
    killer: load(
      "expiry doesn't wake an idle cluster, and one write then starts a job that removes everything",
    ),
  },
  {
    id: "follower-hoards-deletions",
    fault: "a follower runs out of memory while it catches up",
    file: "src/replica/ready-loop.ts",
    before: "        checkpoints.takeIfManyChanges();\n",
    after: "",
    killer: load("a follower that catches up with a large deletion never holds all of its changes at once"),
  },
  {
    id: "batch-skips-full-queue",
    fault: "an item overtakes one that the queue has declined",
    file: "src/replica/consensus/proposal-queue.ts",
    before: "        if (!(response instanceof Promise)) return;\n",
    after: "",
    killer: load("once the leader's queue declines an item, it declines the smaller ones after it too"),
  },
  {
    id: "batch-skips-refusal",
    fault: "an item overtakes one that admission control has declined",
    file: "src/replica/engine.ts",
    before: "if (refusal !== undefined) break;",
    after: "if (refusal !== undefined) continue;",
    killer: load("once admission control declines an item, the leader declines the rest"),
  },
];

/** Faults in the handling of files. */
import { type Mutation, test } from "../mutation.ts";

const FOREIGN_FILE = test(
  "test/state-machine/resent-tasks.test.ts",
  "a duplicate neither adopts nor releases another owner's file",
);

export const files: readonly Mutation[] = [
  {
    id: "file-changed-during-check",
    fault: "a part that is replaced while the hash is checked counts as checked",
    file: "src/state-machine/apply/files.ts",
    before: "file.revision !== revision || ",
    after: "",
    killer: test(
      "test/state-machine/files.test.ts",
      "a hash check is ignored if a part has been replaced since it was read",
    ),
  },
  {
    id: "file-read-without-lease",
    fault: "every prover can read every input and result",
    file: "src/state-machine/file-access.ts",
    before: "prover && (ofCircuit || hasLeaseFor(state, fileId, by) || isLeasedResult(state, file, by))",
    after: "prover",
    killer: test(
      "test/state-machine/files.test.ts",
      "a prover can read an input file only while it holds the lease",
    ),
  },
  {
    id: "files-ignored-by-function",
    fault: "a prover function without file support ignores a task's files and proves the wrong input",
    file: "worker-sim/pool/library.ts",
    before: "if (isRead) return returned;",
    after: "return returned;",
    killer: test(
      "test/files/pools.test.ts",
      "a prover function that ignores a task's files can neither complete it nor report its input as invalid",
    ),
  },
  {
    id: "open-duplicate-adopts-file",
    fault: "resending an open task attaches another owner's file to it",
    file: "src/state-machine/apply/tasks.ts",
    before: "? files : renewedFiles(first, files);",
    after: "? files : undefined;",
    killer: FOREIGN_FILE,
  },
  {
    id: "duplicate-ends-foreign-hold",
    fault: "resending a proved task deletes another owner's upload",
    file: "src/state-machine/apply/tasks.ts",
    before: "endHolds(state, usable, { holds, by });",
    after: "endHolds(state, storedIds(task.files), { holds, by });",
    killer: FOREIGN_FILE,
  },
  {
    id: "named-hold-ends-twice",
    fault: "a repeated request ends another upload's hold",
    file: "src/state-machine/apply/holds.ts",
    before: 'state.put("keys", keyOf(hold), { ...record, outcome: { ...outcome, held_until: 0 } });',
    after: "",
    killer: test(
      "test/state-machine/holds.test.ts",
      "a replay ends only the holds that it names, and only once",
    ),
  },
  {
    id: "fingerprint-omits-files",
    fault: "a sealed task with another file receives the first task's proof",
    file: "src/client/sealed.ts",
    before: "sha256: digest(), extension",
    after: "extension",
    killer: test("test/client/fingerprint.test.ts", "any other content gives another task"),
  },
  {
    id: "import-takes-bucket",
    fault: "an import into a shared bucket lets two clusters delete each other's files",
    file: "cli/backup/import.ts",
    before: "if (!flags.reuseBucket)",
    after: "if (false)",
    killer: test("test/backup/restore.test.ts", "refuses another cluster's R2 bucket"),
  },
];

/** Faults in the handling of files. */
import { type Mutation, test } from "../mutation.ts";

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
];

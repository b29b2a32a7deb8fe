/** Changes that make data from an earlier release unrecognizable. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the faults quote source code
import { type Mutation, test } from "../mutation.ts";

const REPEATED_WRITES = test(
  "test/upgrade/upgrade.test.ts",
  "the state of release %s keeps its file, token and deletion, and recognizes every write that is repeated",
);

export const storedData: readonly Mutation[] = [
  {
    id: "operation-digest-changed",
    fault: "an operation that is resent after an upgrade is rejected as a different one",
    file: "src/router/routes/operation-commands.ts",
    before: "sha256Hex(`${type}\\n${canonical}`)",
    after: "sha256Hex(`${type} ${canonical}`)",
    killer: REPEATED_WRITES,
  },
  {
    id: "content-hash-changed",
    fault: "a task that is resubmitted after an upgrade is proved again",
    file: "src/router/submissions/new-task.ts",
    before: "`${circuit.name}\\n${content}${parents}${salt}`",
    after: "`${circuit.name} ${content}${parents}${salt}`",
    killer: REPEATED_WRITES,
  },
  {
    id: "key-scope-changed",
    fault: "an idempotency key from before an upgrade isn't recognized",
    file: "src/router/request/named-holds.ts",
    before: "`${token} ${route}`",
    after: "`${token}:${route}`",
    killer: REPEATED_WRITES,
  },
  {
    id: "file-layout-changed",
    fault: "the records of stored files can't be found after an upgrade",
    file: "src/replica/storage/record-kinds.ts",
    before: '  files: "text",',
    after: '  files: "time",',
    killer: REPEATED_WRITES,
  },
];

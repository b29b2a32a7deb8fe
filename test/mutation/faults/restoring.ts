/** Faults in restoring files from a backup, or a host from a disk image. */
import { type Mutation, test } from "../mutation.ts";

const OLD_DISK = test(
  "test/hosts/old-disk.test.ts",
  "a host restored from an old disk image receives no forwarded tasks, and fails --check",
);
const killer = (title: string) => test("test/backup/restore.test.ts", title);
const LARGEST = test(
  "test/backup/largest-records.system.test.ts",
  "the largest record of every kind can be restored",
);

export const restoring: readonly Mutation[] = [
  {
    id: "import-limited-like-commands",
    fault: "the largest operation can't be imported",
    file: "src/replica/limits.ts",
    before: "COMMAND_BYTES_MAX + 50_000",
    after: "COMMAND_BYTES_MAX",
    killer: LARGEST,
  },
  {
    id: "large-task-imported-whole",
    fault: "a task that exceeds a row can't be imported",
    file: "src/replica/import-commands.ts",
    before: "bytesOf(whole) <= ENTRY_BYTES_MAX",
    after: "true",
    killer: LARGEST,
  },
  {
    id: "staged-input-kept",
    fault: "an aborted import keeps a private input that has no task",
    file: "src/state-machine/apply/import.ts",
    before: '  state.delete("inputs", staged);\n',
    after: "",
    killer: test("test/state-machine/export.test.ts", "is deleted if %s"),
  },
  {
    id: "restore-replaces-object",
    fault: "a restore overwrites an object that has other bytes",
    file: "src/files/restore.ts",
    before: "present === undefined || is_recorded",
    after: "true",
    killer: killer("doesn't overwrite or delete objects that were already in the bucket"),
  },
  {
    id: "restore-into-used-cluster",
    fault: "a cluster that refuses the import takes its files",
    file: "src/router/routes/restored-files.ts",
    before: "if (exportId !== undefined && !accepts_import && !(is_imported && repairs))",
    after: "if (false)",
    killer: killer("can be abandoned if a client's write to the cluster prevents it from finishing"),
  },
  {
    id: "cleanup-deletes-imported-files",
    fault: "the cleanup of a restore deletes the files that the import has claimed",
    file: "src/router/routes/restored-files.ts",
    before: "restore.value.unknown_files.includes(idOf(name))",
    after: "true",
    killer: killer("restores the data and the files under their original keys, and is idempotent"),
  },
  {
    id: "damaged-file-restored",
    fault: "a restore does not check the hash of a backup's file",
    file: "cli/backup/file-copy.ts",
    before: 'fileHash.digest("hex") === file.sha256',
    after: "true",
    killer: killer("imports nothing while a file is damaged"),
  },
  {
    id: "routed-to-old-disk",
    fault:
      "a host restored from a disk image that predates the other hosts commits their tasks without a quorum",
    file: "src/peer-entrance.ts",
    before: "return !hasHadPeers;",
    after: "return false;",
    killer: OLD_DISK,
  },
  {
    id: "check-passes-old-disk",
    fault: "--check passes although two separate clusters share one identity",
    file: "cli/cluster/cluster-survey.ts",
    before: " ?? describeFork(all)",
    after: "",
    killer: OLD_DISK,
  },
];

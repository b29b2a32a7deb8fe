/** Faults in the disk store, and in migrating from it to a bucket. */
import { type Mutation, test } from "../mutation.ts";

export const diskStore: readonly Mutation[] = [
  {
    id: "disk-object-not-synced",
    fault: "a power failure empties a confirmed part",
    file: "cli/disk-store/objects.ts",
    before: "await flush(partial);",
    after: "",
    killer: test(
      "test/files/disk.test.ts",
      "an object is synced before it is renamed into place, and its directories before it is acknowledged",
    ),
  },
  {
    id: "disk-name-not-synced",
    fault: "a power failure removes a confirmed part",
    file: "cli/disk-store/objects.ts",
    before: "await Promise.all([...parentsOf(directory, key), directory].map(flush));",
    after: "",
    killer: test(
      "test/files/disk.test.ts",
      "an object is synced before it is renamed into place, and its directories before it is acknowledged",
    ),
  },
  {
    id: "disk-open-to-all",
    fault: "every user of the machine can read secret inputs",
    file: "cli/disk-store/server.ts",
    before: 'hash("sha256", request.headers.authorization ?? "") !== expected',
    after: "false",
    killer: test(
      "test/files/disk.test.ts",
      "other users on the machine can't access the store's directory or port",
    ),
  },
  {
    id: "disk-room-counted-twice",
    fault: "concurrent uploads use the disk space reserved for the Raft log",
    file: "cli/disk-store/space-guard.ts",
    before: " - this.#writingBytes",
    after: "",
    killer: test(
      "test/files/disk-space.system.test.ts",
      "uploads leave disk space for results and the log, and the cluster reports when it is rejecting them",
    ),
  },
  {
    id: "disk-used-by-several-hosts",
    fault: "a cluster of several hosts confirms a file that only one has",
    file: "src/router/file-store.ts",
    before: "read.value.sole_member !== hosts?.own",
    after: "false",
    killer: test(
      "test/files/growth.test.ts",
      "the disk store accepts uploads only while its host is the sole member, regardless of host.json",
    ),
  },
  {
    id: "growth-overtakes-upload",
    fault: "a host is added although an upload or a restore has begun meanwhile",
    file: "src/replica/membership/membership-changes.ts",
    before: "const late = filesRefusal();",
    after: "const late = undefined;",
    killer: test(
      "test/files/growth.test.ts",
      "adding a host fails if a file part is restored while the leader is contacting the new host",
    ),
  },
  {
    id: "upload-overtakes-growth",
    fault: "the disk takes a file while a second member is being committed",
    file: "src/replica/membership/unshared-files.ts",
    before: "[...committed, ...newest]",
    after: "committed",
    killer: test(
      "test/files/growth.test.ts",
      "a host doesn't count as the sole member while a membership change is uncommitted",
    ),
  },
  {
    id: "growth-during-restore",
    fault: "a host is added between the restore of files and their import",
    file: "src/replica/membership/unshared-files.ts",
    before: "hasObjects || ",
    after: "",
    killer: test(
      "test/files/growth.test.ts",
      "adding a host fails while the disk store contains files or a circuit needs it for results",
    ),
  },
  {
    id: "move-unchecked",
    fault: "the disk's files are deleted although the bucket has damaged them",
    file: "cli/hosts/move-files.ts",
    before: "await bucket.put(",
    after: "return await bucket.put(",
    killer: test(
      "test/files/move-files.system.test.ts",
      "files stay on disk until they have been read back from the bucket unchanged",
    ),
  },
  {
    id: "move-deletes-late-part",
    fault: "the move deletes a part that it has not copied",
    file: "cli/hosts/move-files.ts",
    before: "(await listKeys()).join() !== keys.join()",
    after: "false",
    killer: test(
      "test/files/move-files.system.test.ts",
      "a part that arrives during the move is not deleted",
    ),
  },
  {
    id: "bucket-hides-disk",
    fault: "a host starts with a bucket that lacks its files",
    file: "cli/server/host-store.ts",
    before: '!(await keysIn(dir, "files/").next()).done',
    after: "false",
    killer: test(
      "test/files/store-identity.test.ts",
      "a host won't start with a bucket while its disk store still contains files",
    ),
  },
  {
    id: "restore-races-growth",
    fault: "a host is added although a restore has stored a part meanwhile",
    file: "src/replica/membership/membership-changes.ts",
    before: "hasObjects = await hasUnsharedObjects(settings);\n      // Check again",
    after: "// Check again",
    killer: test(
      "test/files/growth.test.ts",
      "adding a host fails if a file part is restored while the leader is contacting the new host",
    ),
  },
  {
    id: "unswept-file-forgotten",
    fault: "a leader without a store forgets a file whose secret bytes are still on a disk",
    file: "src/replica/leader/file-sweep.ts",
    before: "!wasEmptied(file)",
    after: "false",
    killer: test(
      "test/files/growth.test.ts",
      "a leader without a file store drops a deleted file's record only if its objects were already removed",
    ),
  },
  {
    id: "growth-overtakes-part",
    fault: "a restored part is confirmed although a host was added while it arrived",
    file: "src/router/routes/restored-files.ts",
    before: "return still.ok ?",
    after: "return true ?",
    killer: test(
      "test/files/growth.test.ts",
      "restoring a file part fails if a host is added while the part is still being uploaded",
    ),
  },
  {
    id: "growth-trusts-old-listing",
    fault: "a restored part is confirmed between the leader's last listing and the addition",
    file: "src/replica/membership/unshared-files.ts",
    before: "if (!this.#isNeeded) return work();",
    after: "return work();",
    killer: test(
      "test/files/growth.test.ts",
      "restoring a file part fails if it races with the leader's final store check before adding a host",
    ),
  },
  {
    id: "growth-overtakes-circuit",
    fault: "a circuit with result files is registered just after a host was added",
    file: "src/replica/engine.ts",
    before: "? HAS_GROWN",
    after: "? this.#propose(proposal)",
    killer: test(
      "test/files/growth.test.ts",
      "once a host is added, the leader rejects a circuit with result files even if a router accepted it",
    ),
  },
  {
    id: "new-leader-takes-circuit",
    fault: "a circuit with result files is registered just after the host with the store stopped leading",
    file: "src/replica/membership/unshared-files.ts",
    before: " || disk_host !== undefined",
    after: "",
    killer: test(
      "test/replica/grown-cluster.test.ts",
      "a new leader rejects a circuit whose results would be stored on the first host's disk",
    ),
  },
  {
    id: "unmounted-store-is-empty",
    fault: "a host starts without the disk of its store",
    file: "cli/server/host-store.ts",
    before: "await requireSameStore(dir);",
    after: "",
    killer: test(
      "test/files/store-identity.test.ts",
      "a store that is unmounted or hidden by another mount isn't mistaken for an empty one",
    ),
  },
];

/** Faults in the disk store, and on the way from it to a bucket. */
import { type Mutation, test } from "../mutation.ts";

export const diskStore: readonly Mutation[] = [
  {
    id: "disk-object-not-synced",
    fault: "a power failure empties a confirmed part",
    file: "cli/disk-store/folder.ts",
    before: "await flush(partial);",
    after: "",
    killer: test(
      "test/files/disk.test.ts",
      "an object is synced before it gets its name, and its directories before it is confirmed",
    ),
  },
  {
    id: "disk-name-not-synced",
    fault: "a power failure removes a confirmed part",
    file: "cli/disk-store/folder.ts",
    before: "await Promise.all([...parentsOf(folder, key), folder].map(flush));",
    after: "",
    killer: test(
      "test/files/disk.test.ts",
      "an object is synced before it gets its name, and its directories before it is confirmed",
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
      "other users of the machine can use neither the folder nor the port",
    ),
  },
  {
    id: "disk-room-counted-twice",
    fault: "parts that arrive together take the room of the Raft log",
    file: "cli/disk-store/room.ts",
    before: " - this.#writing_bytes",
    after: "",
    killer: test(
      "test/files/disk-room.system.test.ts",
      "uploads leave room for results and the log, and the cluster says when they stop",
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
      "the disk takes uploads only while its host is the only member, whatever host.json says",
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
      "a part that is restored while the leader contacts the new host keeps that host out",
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
      "a host is not alone while an addition or a removal is uncommitted",
    ),
  },
  {
    id: "growth-during-restore",
    fault: "a host is added between the restore of files and their import",
    file: "src/replica/membership/unshared-files.ts",
    before: "has_objects || ",
    after: "",
    killer: test(
      "test/files/growth.test.ts",
      "a host is refused while the disk has files, or a circuit needs it for results",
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
      "the disk keeps its files until the bucket returns them unchanged",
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
    before: '!(await keysIn(folder, "files/").next()).done',
    after: "false",
    killer: test(
      "test/files/store-identity.test.ts",
      "a bucket is refused while it would hide files on the disk",
    ),
  },
  {
    id: "restore-races-growth",
    fault: "a host is added although a restore has stored a part meanwhile",
    file: "src/replica/membership/membership-changes.ts",
    before: "has_objects = await hasUnsharedObjects(settings);\n      // An upload",
    after: "// An upload",
    killer: test(
      "test/files/growth.test.ts",
      "a part that is restored while the leader contacts the new host keeps that host out",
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
      "a new leader without a store forgets only the files that the first host has swept",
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
      "a restored part that is still arriving when a host is added is not confirmed",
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
      "no part is restored between the leader's last listing and the addition",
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
      "after an addition, the leader refuses a circuit with result files that a router has admitted",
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
    before: "await requireSameStore(folder);",
    after: "",
    killer: test(
      "test/files/store-identity.test.ts",
      "a store whose disk is absent, or that another disk hides, does not count as empty",
    ),
  },
];

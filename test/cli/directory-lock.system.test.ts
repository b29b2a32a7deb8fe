/** Tests locking a directory on a full or read-only file system. Mounting the file system requires root. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, type TestContext, test } from "vitest";
import { withDirectoryLock } from "../../cli/system/directory-lock.ts";

function lockOnDisk(context: TestContext, options: string) {
  const directory = mkdtempSync(join(tmpdir(), "troika-lock-"));
  context.onTestFinished(() => rmSync(directory, { recursive: true }));
  const { status } = spawnSync("mount", ["-t", "tmpfs", "-o", `mode=700,${options}`, "none", directory]);
  context.skip(status !== 0, "this user may not mount a disk");
  context.onTestFinished(() => void execFileSync("umount", ["--lazy", directory]));
  return (work = async () => "done") =>
    withDirectoryLock({ folder: directory, name: "test", busy: "It is busy." }, work);
}

test.for([
  ["has room for only one more file", "nr_inodes=2", "no space left"],
  ["is read-only", "ro", "It is busy."],
] as const)(
  "two commands never run concurrently in a directory that %s",
  async ([, options, reason], context) => {
    const locked = lockOnDisk(context, options);
    await expect(locked(locked)).rejects.toThrow(reason);
    expect(await locked()).toBe("done");
  },
);

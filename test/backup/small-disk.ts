import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, statfsSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { TestContext } from "vitest";
import { newDirectory } from "./support.ts";

/** Mounts a tmpfs of the given size for this test. Skips the test if mounting isn't permitted. */
export function smallDisk(context: TestContext, bytes: number): string {
  const disk = newDirectory();
  mkdirSync(disk);
  const { status } = spawnSync("mount", ["-t", "tmpfs", "-o", `size=${bytes},mode=700`, "none", disk]);
  context.skip(status !== 0, "this user may not mount a disk");
  context.onTestFinished(() => void execFileSync("umount", ["--lazy", disk]));
  return disk;
}

/** Fills the disk by writing a file at `path`, leaving `freeBytes` available. */
export function fillUp(path: string, freeBytes = 0): void {
  const { bavail, bsize } = statfsSync(dirname(path));
  writeFileSync(path, Buffer.alloc(Math.max(0, bavail * bsize - freeBytes)));
}

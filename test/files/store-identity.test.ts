/** A host starts only with the store that it last used. A rename stands for each mount and unmount. */
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { openHostStore } from "../../cli/hosts/host-store.ts";

const REFUSAL = /is not the one that this host last used.*mount.*store\.stamp/;
const BUCKET = { S3_URL: "https://store.example/a" };

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "troika store-"));
  return () => rmSync(directory, { recursive: true });
});
const start = async (variables = {}) => (await openHostStore(directory, variables))?.close();

test("a bucket is refused while it would hide files on the disk", async () => {
  mkdirSync(join(directory, "store/files/one"), { recursive: true });
  await start(BUCKET);
  writeFileSync(join(directory, "store/files/one/0.a"), "abc");
  await expect(start(BUCKET)).rejects.toThrow(/still has files.*hosts move-files/);
});

test("a store whose disk is absent, or that another disk hides, does not count as empty", async () => {
  const swap = (away: string, back: string): void => {
    renameSync(join(directory, "store"), join(directory, away));
    renameSync(join(directory, back), join(directory, "store"));
  };
  for (const name of ["store", "disk"]) mkdirSync(join(directory, name));
  await start();
  await start();

  swap("mount point", "disk");
  await expect(start()).rejects.toThrow(REFUSAL);
  rmSync(join(directory, "store.stamp"));
  await start();

  swap("disk", "mount point");
  await expect(start()).rejects.toThrow(REFUSAL);
  await expect(start(BUCKET)).rejects.toThrow(REFUSAL);
  swap("mount point", "disk");
  await start();
});

/**
 * Tests that a host starts only with the disk store that it last used. Renaming directories simulates
 * mounting and unmounting.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { openHostStore } from "../../cli/server/host-store.ts";

vi.mock(import("node:fs/promises"), async (original) => {
  const real = await original();
  return { ...real, mkdir: vi.fn(real.mkdir) as typeof mkdir, writeFile: vi.fn(real.writeFile) };
});

const REFUSAL = /is not the one that this host last used.*mount.*store\.stamp/;
const BUCKET = { S3_URL: "https://store.example/a" };

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "troika store-"));
  return () => rmSync(directory, { recursive: true });
});
const start = async (variables = {}) => (await openHostStore(directory, variables))?.close();

test("a host won't start with a bucket while its disk store still contains files", async () => {
  mkdirSync(join(directory, "store/files/one"), { recursive: true });
  await start(BUCKET);
  writeFileSync(join(directory, "store/files/one/0.a"), "abc");
  await expect(start(BUCKET)).rejects.toThrow(/still has files.*hosts move-files/);
});

test("a store that is unmounted or hidden by another mount isn't mistaken for an empty one", async () => {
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

test("a store whose mount point has disappeared isn't mistaken for a disabled one", async () => {
  mkdirSync(join(directory, "store"));
  await start();
  renameSync(join(directory, "store"), join(directory, "disk"));
  await expect(start()).rejects.toThrow(REFUSAL);
  await expect(start(BUCKET)).rejects.toThrow(REFUSAL);
  rmSync(join(directory, "store.stamp"));
  expect(await openHostStore(directory, {})).toBeUndefined();
});

test("a store opens even if the disk is too full to create a file or directory", async () => {
  mkdirSync(join(directory, "store"));
  await start();
  writeFileSync(join(directory, "store/.partial/left"), "abc");
  // Simulate a disk on which even deleting files frees no space for this user, as happens while root is using
  // the reserved blocks. Reproducing that for real would require root, so we mock the errors.
  const full = Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
  onTestFinished(() => void vi.resetAllMocks());
  vi.mocked(writeFile).mockRejectedValue(full);
  vi.mocked(mkdir).mockImplementation(async (path, options) =>
    existsSync(path) ? mkdirSync(path, options) : Promise.reject(full),
  );
  await start();
  expect(readdirSync(join(directory, "store/.partial"))).toEqual([]);
});

/** Backups on a real disk of 8 MB. Mounting the disk needs root. */
import { randomUUID } from "node:crypto";
import { closeSync, mkdirSync, openSync, readdirSync, renameSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { fillUp, smallDisk } from "./small-disk.ts";
import {
  addWork,
  at,
  backupsIn,
  backupsWith,
  deleteWork,
  disableHardLinks,
  exportIn,
  interceptRequests,
  newCluster,
  type Work,
} from "./support.ts";

const MB = 1_000_000;

test("a backup succeeds after a failed run has filled the disk", async (context) => {
  const [directory, { cli, client }] = [smallDisk(context, 8 * MB), await newCluster()];
  const first = await addWork(client, "first");
  await cli("backup", directory);
  const leftover = join(directory, "files", randomUUID());
  mkdirSync(leftover);
  fillUp(join(leftover, "0.0123456789abcdef"));
  const second = await addWork(client, "second", MB);
  await cli("backup", directory);
  expect([backupsWith(directory, first).length, backupsWith(directory, second)]).toEqual([2, [directory]]);
});

test("old generations are evicted only if the new backup would then fit, and a set-aside backup is never evicted", async (context) => {
  const [directory, { cli, client }] = [smallDisk(context, 8 * MB), await newCluster()];
  const backUp = (day: number) => at(`2030-01-0${day}T03:00Z`, () => cli("backup", directory));
  const works = [];
  for (const day of [1, 2, 3, 4]) {
    const work = await addWork(client, `${day}`, 1.5 * MB);
    if (day === 2) renameSync(join(directory, "backup.jsonl"), join(directory, "renamed"));
    await backUp(day);
    await deleteWork(client, work);
    works.push(work);
  }
  const state = () => [backupsIn(directory).map(exportIn), statfsSync(directory).bavail];
  const before = state();
  const tooLarge = [await addWork(client, "a", 1.5 * MB), await addWork(client, "b", 4 * MB)];
  await expect(backUp(5)).rejects.toThrow("not enough disk space");
  expect(state()).toEqual(before);

  for (const work of tooLarge) await deleteWork(client, work);
  works.push(await addWork(client, "fits", 2.5 * MB));
  expect((await backUp(6)).errors).toMatch(/^[^\n]*2030-01-02\S* was deleted to free space[^\n]*\n$/);
  expect(works.map((work) => backupsWith(directory, work).length)).toEqual([1, 0, 1, 1, 1]);
});

/**
 * Sets up a disk with five backups and no space for a sixth. Deleting files frees no space until `release` is
 * called.
 */
async function withKeptBlocks(context: Parameters<typeof smallDisk>[0]) {
  const [directory, { cli, client }] = [smallDisk(context, 8 * MB), await newCluster()];
  const backUp = (day: number) => at(`2030-01-0${day}T03:00Z`, () => cli("backup", directory));
  const works: Work[] = [];
  for (const day of [1, 2, 3, 4, 5]) {
    const work = await addWork(client, `${day}`, 1.4 * MB);
    await backUp(day);
    await deleteWork(client, work);
    works.push(work);
  }
  // Open file descriptors simulate a file system snapshot: they pin the blocks without raising the link
  // count.
  const snapshot = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => openSync(join(entry.parentPath, entry.name), "r"));
  const copies = () => works.map((work) => backupsWith(directory, work).length);
  await addWork(client, "new", 3 * MB);
  const release = () => {
    for (const descriptor of snapshot) closeSync(descriptor);
  };
  return { folder: directory, backUp, copies, release };
}

test("a backup waits for a disk that is slow to reclaim space", async (context) => {
  const { folder, backUp, copies, release } = await withKeptBlocks(context);
  const isDeleted = (name: string) =>
    name.includes("-awaits-") && readdirSync(join(folder, name)).length === 0;
  const late = expect
    .poll(() => readdirSync(folder).some(isDeleted), { timeout: 30_000 })
    .toBe(true)
    .then(() => sleep(1_000))
    .then(release);
  await Promise.all([backUp(6), late]);
  expect(copies()).toEqual([0, 0, 1, 1, 1]);
});

test("if deleting frees no space, only one generation is evicted until the space is reclaimed", async (context) => {
  const { folder, backUp, copies, release } = await withKeptBlocks(context);
  for (const _ of [1, 2, 3]) await expect(backUp(6)).rejects.toThrow("not enough disk space");
  expect(copies()).toEqual([0, 1, 1, 1, 1]);

  release();
  await backUp(6);
  expect(copies()).toEqual([0, 0, 1, 1, 1]);
  expect(readdirSync(folder).filter((name) => name.startsWith(".incomplete"))).toEqual([]);
});

test("old generations aren't evicted if there still wouldn't be enough space to copy the previous backup", async (context) => {
  const [directory, { cli, client }] = [smallDisk(context, 8 * MB), await newCluster()];
  const backUp = (day: number) => at(`2030-01-0${day}T03:00Z`, () => cli("backup", directory));
  disableHardLinks();
  const deleted = await addWork(client, "deleted");
  await backUp(1);
  await deleteWork(client, deleted);
  await addWork(client, "large", 5 * MB);
  await backUp(2);
  expect((await backUp(3)).errors).toContain("the previous backup won't be kept");
  expect(backupsWith(directory, deleted)).toHaveLength(1);
});

test("the only intact backup isn't evicted while the newest one is damaged", async (context) => {
  const [directory, { cli, client }] = [smallDisk(context, 8 * MB), await newCluster()];
  const work = await addWork(client, "old", 4 * MB);
  await cli("backup", directory);
  await deleteWork(client, work);
  await cli("backup", directory);
  writeFileSync(join(directory, "backup.jsonl"), "damaged");
  await addWork(client, "new", 5 * MB);
  let exports = 0;
  interceptRequests((url) =>
    url.endsWith("/cluster/export") && ++exports > 2 ? new Response(null, { status: 403 }) : undefined,
  );
  await expect(cli("backup", directory)).rejects.toThrow();
  expect(backupsWith(directory, work)).toHaveLength(1);
});

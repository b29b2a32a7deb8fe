/**
 * Tests that a backup directory retains earlier backups (generations), and never deletes one that the cluster
 * may need.
 */
import fs, {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import promises from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { basename, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { initHost, runHost } from "../files/one-host.ts";
import { hashOfStored, TROIKA_TOKENS } from "../files/support.ts";
import {
  addWork,
  at,
  backupsIn,
  backupsWith,
  convertToLegacyBackup,
  deleteWork,
  disableHardLinks,
  exportIn,
  exportOf,
  firstPartIn,
  intactFilesIn,
  interceptRequests,
  newCluster,
  newDirectory,
  type Work,
  withLocalTime,
} from "./support.ts";

const datesIn = (directory: string) =>
  backupsIn(directory)
    .slice(1)
    .map((path) => /\d\dT\d{4}/.exec(basename(path))?.[0]);
const refuseReports = () =>
  interceptRequests((url) =>
    url.endsWith("/cluster/backups") ? new Response(null, { status: 403 }) : undefined,
  );

test("an accidentally deleted task can be restored for a week, however often the job runs", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const [deleted, other] = [await addWork(client, "deleted"), await addWork(client, "other")];
  const backUp = (day: number, time = "03:00") =>
    at(`2030-01-0${day}T${time}Z`, () => cli("backup", directory));
  await backUp(1);
  await deleteWork(client, deleted);
  for (let day = 2; day <= 7; day++) await backUp(day);
  for (const time of ["03:15", "03:30", "03:45"]) await backUp(7, time);
  const [generation = ""] = backupsWith(directory, deleted);
  expect(generation).toContain("2030-01-01");
  expect(datesIn(directory)).toEqual([
    "07T0330",
    "06T0300",
    "05T0300",
    "04T0300",
    "03T0300",
    "02T0300",
    "01T0300",
  ]);
  expect(new Set(backupsIn(directory).map((path) => statSync(firstPartIn(path, other)).ino)).size).toBe(1);

  const restored = await newCluster();
  expect((await restored.cli("import", generation)).errors).toBe("");
  expect(await hashOfStored(restored.client, deleted.file_id)).toBe(deleted.sha256);
  await backUp(8);
  expect([backupsWith(directory, deleted), datesIn(directory).length]).toEqual([[], 6]);
});

test("the directory remembers --keep, and keeps generations by default even if an older release created it", async () => {
  const [{ cli }, directory] = [await newCluster(), newDirectory()];
  const backUp = (day: number, ...flags: string[]) =>
    at(`2030-01-0${day}T03:00Z`, () => cli("backup", directory, ...flags));
  await backUp(1);
  convertToLegacyBackup(directory);
  for (const day of [2, 3]) expect((await backUp(day)).errors).toBe("");
  expect(datesIn(directory)).toContain("02T0300");
  await backUp(4, "--keep", "3");
  const own = join(directory, "generations", "my own");
  mkdirSync(own);
  for (const day of [5, 6]) expect((await backUp(day)).errors).toBe("");
  expect(datesIn(directory)).toEqual(["05T0300", "04T0300"]);
  await backUp(7, "--keep", "0");
  expect([datesIn(directory), existsSync(own)]).toEqual([[], true]);
});

test("a generation that reuses an expired one's hard links contains the right files and no erased inputs", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const [erased, kept, cut] = [
    await addWork(client, "a"),
    await addWork(client, "b"),
    await addWork(client, "c"),
  ];
  const backUp = () => at("2030-01-01T03:00Z", () => cli("backup", directory));
  const placesOf = ({ file_id }: Work) =>
    readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((path) => path.endsWith(file_id));
  await backUp();
  await deleteWork(client, erased);
  const added = await addWork(client, "d");
  await backUp();
  const [, expiring = ""] = backupsIn(directory);
  const [ownCopy, reused] = [firstPartIn(expiring, cut), statSync(join(expiring, "files", kept.file_id))];
  await backUp();
  expect(placesOf(erased)).toEqual([]);
  const spare = ownCopy.replace(join(expiring, "files"), join(directory, "generations/.spare"));
  rmSync(spare);
  writeFileSync(spare, "cut");
  await backUp();
  const [, generation = ""] = backupsIn(directory);
  expect(readdirSync(join(generation, "files")).sort()).toEqual(
    [kept, cut, added].map(({ file_id }) => file_id),
  );
  expect(intactFilesIn(generation)).toHaveLength(3);
  expect(statSync(join(generation, "files", kept.file_id)).birthtimeMs).toBe(reused.birthtimeMs);
  await cli("backup", directory, "--keep", "0");
  expect(placesOf(kept)).toHaveLength(1);
});

test("backups dated in the future don't displace correctly dated ones", async () => {
  const [{ cli }, directory] = [await newCluster(), newDirectory()];
  for (const date of ["2040-01-08", "2040-01-09", "2030-01-01", "2030-01-02", "2030-01-03", "2030-01-04"])
    await at(`${date}T03:00Z`, () => cli("backup", directory, "--keep", "3"));
  expect(datesIn(directory)).toEqual(["03T0300", "02T0300"]);
});

test.each(["2030-01-02", "2020-01-09"])(
  "setting the clock back to %s doesn't expire any generation early",
  async (date) => {
    const [{ cli }, directory] = [await newCluster(), newDirectory()];
    const made: string[] = [];
    async function backUp(date: string): Promise<readonly number[]> {
      await at(`${date}T03:00Z`, () => cli("backup", directory, "--keep", "4"));
      made.push(exportIn(directory));
      return backupsIn(directory).map((path) => made.indexOf(exportIn(path)) + 1);
    }
    for (const day of [1, 2, 3, 4]) await backUp(`2030-01-0${day}`);
    expect(await backUp(date)).toEqual([5, 4, 3, 2, 1]);
    expect(await backUp("2030-01-06")).toEqual([6, 5, 4, 3, 2]);
  },
);

test("a wrong date on the backup machine doesn't expire any generation early", async () => {
  const [{ cli }, directory] = [await newCluster(), newDirectory()];
  for (const day of [1, 2, 3, 4])
    for (const year of [2030, 2030, 2040, 2030])
      await withLocalTime(`${year}-01-0${day}T03:00Z`, () =>
        at(`2030-01-0${day}T03:00Z`, () => cli("backup", directory, "--keep", "4")),
      );
  expect(datesIn(directory)).toEqual(["04T0300", "03T0300", "02T0300", "01T0300"]);
});

test("alternating between hosts with different dates doesn't expire any generation early", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const backUp = (date: string) => at(`${date}T03:00Z`, () => cli("backup", directory, "--keep", "3"));
  const deleted = await addWork(client, "deleted");
  await backUp("2030-01-01");
  await deleteWork(client, deleted);
  for (const _ of [1, 2, 3]) for (const date of ["2030-01-02", "2020-01-01"]) await backUp(date);
  expect(backupsWith(directory, deleted)).toHaveLength(1);
});

async function renameOnAdvice(where: "in the folder" | "elsewhere"): Promise<void> {
  const [old, empty, directory] = [await newCluster(), await newCluster(), newDirectory()];
  const work = await addWork(old.client, "only copy");
  await old.cli("backup", directory);
  await expect(empty.cli("backup", directory)).rejects.toThrow(/was not replaced.* rename /);
  const renamed = join(directory, where === "elsewhere" ? "../old" : "backup.old");
  renameSync(join(directory, "backup.jsonl"), renamed);
  const [, held = ""] =
    /was set aside in (.*?) because/.exec((await empty.cli("backup", directory)).errors) ?? [];
  for (const _ of [1, 2]) await empty.cli("backup", directory, "--keep", "0");
  if (where === "elsewhere") renameSync(renamed, join(held, "backup.jsonl"));
  expect(backupsWith(directory, work)).toEqual([held]);
  expect((await (await newCluster()).cli("import", directory)).errors).toContain(`${held} may contain data`);
}

test("renaming backup.jsonl as the error message suggests doesn't lose the backup's files", () =>
  renameOnAdvice("in the folder"));
test("moving backup.jsonl out of the directory doesn't lose the backup's files", () =>
  renameOnAdvice("elsewhere"));

test("backing up a different cluster into a directory that contains only generations preserves the newest generation", async () => {
  const [old, empty, directory] = [await newCluster(), await newCluster(), newDirectory()];
  const work = await addWork(old.client, "only copy");
  for (const day of [1, 2, 3]) await at(`2030-01-0${day}T03:00Z`, () => old.cli("backup", directory));
  for (const name of readdirSync(directory))
    if (name !== "generations") rmSync(join(directory, name), { recursive: true });
  const allow = interceptRequests(() => new Response(null, { status: 403 }));
  await expect(empty.cli("backup", directory)).rejects.toThrow("403");
  allow();
  await empty.cli("backup", directory, "--keep", "0");
  expect(backupsWith(directory, work)).toEqual([expect.stringMatching(/earlier-.*2030-01-02/)]);
});

test("set-aside files are recovered when backup.jsonl is moved back after a failed run", async () => {
  const [old, restored, directory] = [await newCluster(), await newCluster(), newDirectory()];
  await old.cli("backup", directory);
  const work = await addWork(old.client, "only copy");
  await old.cli("backup", directory);
  await restored.cli("import", backupsIn(directory)[1] ?? "");
  const { file_id } = await addWork(restored.client, "new");
  const [file, moved] = [join(directory, "backup.jsonl"), join(directory, "../old")];
  renameSync(file, moved);
  const allow = interceptRequests((url) =>
    url.includes(file_id) ? new Response(null, { status: 403 }) : undefined,
  );
  await expect(restored.cli("backup", directory)).rejects.toThrow();
  allow();
  renameSync(moved, file);
  await restored.cli("backup", directory);
  expect(backupsWith(directory, work)).toEqual([expect.stringContaining("earlier-")]);
});

test("a restored cluster reuses the backup directory, and a newer backup that it didn't import is retained", async () => {
  const [old, first, second, directory] = [
    await newCluster(),
    await newCluster(),
    await newCluster(),
    newDirectory(),
  ];
  await old.cli("backup", directory);
  await first.cli("import", directory);
  const newer = await addWork(first.client, "newer");
  expect((await first.cli("backup", directory)).errors).toBe("");
  await second.cli("import", backupsIn(directory)[1] ?? "");
  for (const _ of [1, 2]) await second.cli("backup", directory, "--keep", "0");
  expect(backupsWith(directory, newer)).toEqual([expect.stringContaining("earlier-")]);
});

test("a cluster restored from a surviving host's export can keep using the same backup directory", async () => {
  const [old, directory] = [await newCluster(), newDirectory()];
  const work = await addWork(old.client, "backed up");
  await old.cli("backup", directory);
  await addWork(old.client, "newer than the backup");
  const saved = join(directory, "saved");
  mkdirSync(saved);
  await old.cli("export", join(saved, "backup.jsonl"));
  const restored = await newCluster();
  for (const [key, bytes] of old.bucket.objects) restored.bucket.objects.set(key, bytes);
  const { errors } = await restored.cli("import", saved, "--reuse-bucket");
  expect.soft(errors).toBe("");
  await restored.cli("backup", directory, "--keep", "0");
  expect(backupsWith(directory, work)).toEqual([directory, expect.stringContaining("earlier-")]);
  expect((await (await newCluster()).cli("import", saved)).errors).toContain("may be missing");
});

test("restoring from an unrelated backup in a subdirectory doesn't let a cluster take over the parent directory", async () => {
  const [owner, other, directory] = [
    await newCluster(),
    await newCluster({ CLUSTER_ID: "other" }),
    newDirectory(),
  ];
  await owner.cli("backup", directory);
  await other.cli("backup", join(directory, "other"));
  const restored = await newCluster();
  await restored.cli("import", join(directory, "other"));
  await expect(restored.cli("backup", directory)).rejects.toThrow("belongs to another cluster");
});

async function setBack(writes: number, reports: boolean): Promise<void> {
  const [{ directory }, dir, snapshot] = [await initHost(), newDirectory(), newDirectory()];
  if (!reports) refuseReports();
  let host = await runHost(directory);
  const backUp = () => troika("backup", dir, "--url", host.url);
  await addWork(host.client, "before");
  await host.kill();
  cpSync(directory, snapshot, { recursive: true });
  host = await runHost(directory);
  // If the cluster records backup reports, the rollback is detected even if only this circuit is lost.
  // Otherwise, detection relies on task counts, so the rollback must lose some tasks too.
  await host.client.circuits.put("lost", { system: "external" });
  if (!reports) for (const seed of ["a", "b", "c"]) await addWork(host.client, seed);
  await backUp();
  await host.kill();
  rmSync(directory, { recursive: true });
  cpSync(snapshot, directory, { recursive: true });
  host = await runHost(directory);
  // Advance the log without leaving new records: pausing creates none, and the task is deleted again.
  for (let nth = 0; nth < writes; nth++) await host.client.circuits.pause("range");
  if (!reports && writes > 0) await deleteWork(host.client, await addWork(host.client, "after"));
  await backUp();
  for (const day of [1, 2, 3]) await at(`2030-01-0${day}T03:00Z`, () => backUp());
  expect(backupsIn(dir).filter((path) => exportIn(path).includes('"name":"lost"'))).toEqual([
    expect.stringContaining("earlier-"),
  ]);
  expect(backupsIn(dir).filter((path) => path.includes("earlier-"))).toHaveLength(1);
}

test("rolling a server back to a snapshot loses no backup if its log is still shorter than the backup's", () =>
  setBack(0, false));
test("rolling a server back to a snapshot loses no backup, even if its log has since caught up", () =>
  setBack(30, true));
test("rolling a server back to a snapshot loses no backup, even if its log has caught up and it rejects backup reports", () =>
  setBack(30, false));

test("rolling a server back to a snapshot loses no backup, even if the last export is damaged and the next run fails", async () => {
  const [{ directory }, dir, snapshot] = [await initHost(), newDirectory(), newDirectory()];
  let host = await runHost(directory);
  const backUp = (day: number) =>
    at(`2030-01-0${day}T03:00Z`, () => troika("backup", dir, "--keep", "3", "--url", host.url));
  await backUp(1);
  await host.kill();
  cpSync(directory, snapshot, { recursive: true });
  host = await runHost(directory);
  const lost = await addWork(host.client, "lost");
  for (const day of [2, 3]) await backUp(day);
  await host.kill();
  rmSync(directory, { recursive: true });
  cpSync(snapshot, directory, { recursive: true });
  writeFileSync(join(dir, "backup.jsonl"), "damaged");
  host = await runHost(directory);
  const allow = interceptRequests(() => new Response(null, { status: 403 }));
  await expect(backUp(4)).rejects.toThrow("403");
  allow();
  for (const day of [4, 5, 6, 7]) await backUp(day);
  const held = backupsIn(dir).filter((path) => path.includes("earlier-"));
  expect([held.length, backupsWith(dir, lost).length]).toEqual([2, 1]);
});

test.each(["goes on", "is set back", "is founded anew"])(
  "backups of lost data are retained even if an older release has written to the directory (the cluster %s)",
  async (fate) => {
    const [{ cli, client }, directory, renewed] = [await newCluster(), newDirectory(), newDirectory()];
    if (fate === "is set back") await cli("backup", renewed);
    const work = await addWork(client, "lost");
    for (const _ of [1, 2]) await cli("backup", directory);
    const later = fate === "is founded anew" ? (await newCluster()).cli : cli;
    if (fate !== "is set back") await later("backup", renewed);
    // Release 0.7.0 replaces these two files, but doesn't update the manifest.
    for (const name of ["backup.jsonl", "founding.json"])
      renameSync(join(renewed, name), join(directory, name));
    for (const _ of [1, 2]) await later("backup", directory, "--keep", "0");
    const held = backupsWith(directory, work).filter((path) => path !== directory);
    expect(held).toEqual(fate === "goes on" ? [] : [expect.stringContaining("earlier-")]);
  },
);

test("backing up one cluster to many directories isn't mistaken for data loss", async () => {
  const { cli } = await newCluster();
  const directories = Array.from({ length: 18 }, newDirectory);
  for (const directory of [...directories, ...directories])
    expect((await cli("backup", directory)).errors).toBe("");
});

test("generations work on a network share without directory fsync or hard links", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const work = await addWork(client, "shared");
  const failure = (code: string) => Object.assign(new Error(code), { code, syscall: "share" });
  const sync = (descriptor: number): void => {
    if (fs.fstatSync(descriptor).isDirectory()) throw failure("EINVAL");
  };
  const handle = await promises.open(import.meta.filename);
  await handle.close();
  const spies = [
    vi.spyOn(fs, "fsyncSync").mockImplementation(sync),
    vi.spyOn(Object.getPrototypeOf(handle), "sync").mockImplementation(async function (
      this: promises.FileHandle,
    ) {
      sync(this.fd);
    }),
  ];
  disableHardLinks();
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  for (const _ of [1, 2, 3]) expect((await cli("backup", directory)).errors).toBe("");
  expect(backupsIn(directory).map(intactFilesIn)).toEqual([[work.file_id], [work.file_id]]);
  expect(statSync(firstPartIn(directory, work)).nlink).toBe(1);
  expect(readdirSync(join(directory, "generations"))).toHaveLength(1);
});

test("an I/O error while writing a generation aborts the backup and preserves the previous one", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const work = await addWork(client, "only copy");
  await cli("backup", directory);
  await deleteWork(client, work);
  const failure = Object.assign(new Error("EIO"), { code: "EIO", syscall: "copyfile" });
  const spy = vi.spyOn(promises, "copyFile").mockRejectedValue(failure);
  disableHardLinks();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  await expect(cli("backup", directory)).rejects.toThrow("EIO");
  expect(backupsWith(directory, work)).toEqual([directory]);
});

test("the cluster records when it was last backed up, without changing any other state", async () => {
  vi.stubEnv("TROIKA_TOKEN", "root");
  onTestFinished(() => void vi.unstubAllEnvs());
  const [{ url, cli }, directory] = [await newCluster({ TROIKA_TOKENS }), newDirectory()];
  const { cluster } = createClient({ url, token: "root" });
  const metrics = async () =>
    (await fetch(`${url}/metrics`, { headers: { authorization: "Bearer root" } })).text();
  const allow = refuseReports();
  expect((await cli("backup", directory)).errors).toContain("reporting it to the cluster failed");
  expect((await cli("cluster", "--check")).output).toContain("warning: no backup has been recorded");
  allow();
  await cli("backup", directory);
  expect((await cli("cluster", "--check")).output).not.toContain("backup");
  const [, seconds] = /^troika_backup_completed_seconds\S* (\d+)$/m.exec(await metrics()) ?? [];
  expect(Math.abs(Date.now() / 1_000 - Number(seconds))).toBeLessThan(600);
  expect((await exportOf({ cluster })).slice(1)).toEqual(exportIn(directory).trim().split("\n").slice(1));
  expect((await cli("import", directory)).output).toContain("Imported all");
});

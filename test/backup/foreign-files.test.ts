/** Tests that a backup never deletes or overwrites files that other programs have put in its directory. */
import { randomUUID } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { hasForeignServerFile } from "../../cli/backup/server-file.ts";
import {
  addWork,
  at,
  backupsIn,
  deleteWork,
  firstPartIn,
  intactFilesIn,
  interceptRequests,
  newCluster,
  newDirectory,
} from "./support.ts";

const THEIRS = '{"theirs":true}';

function put(directory: string, name: string): string {
  const path = join(directory, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, THEIRS);
  return path;
}

const entriesIn = (directory: string) => readdirSync(directory, { recursive: true, encoding: "utf8" }).sort();

const foreignFilesIn = (directory: string) =>
  entriesIn(directory)
    .map((name) => join(directory, name))
    .filter((path) => statSync(path).isFile() && readFileSync(path, "utf8") === THEIRS);

test("the first backup fails without changing anything if an unrelated file already has a name that it needs", async () => {
  const { cli } = await newCluster();
  for (const name of [
    `files/${randomUUID()}`,
    `files/${randomUUID()}/photo.jpg`,
    // A host's file store has the same layout as a backup.
    `files/${randomUUID()}/0.0123456789abcdef`,
    ".incomplete/download.iso",
    ".incomplete-expired/download.iso",
    "backup.jsonl",
    "backup.manifest.json",
    "backup.settings.json",
    "founding.json",
    "server.json",
  ]) {
    const directory = newDirectory();
    put(directory, name);
    const before = entriesIn(directory);
    const outcome = await cli("backup", directory).then(() => "it succeeded", String);
    expect.soft(outcome, name).toContain(`${join(directory, name.split("/")[0] ?? "")} doesn't belong`);
    expect.soft(entriesIn(directory), name).toEqual(before);
  }
});

test("later backups keep files that another program added, but still remove deleted inputs", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const erased = await addWork(client, "erased");
  const theirs = [put(directory, "notes.txt")];
  await cli("backup", directory, "--keep", "0");
  const [part, empty] = [firstPartIn(directory, erased), join(directory, "files", randomUUID())];
  for (const name of [randomUUID(), `${randomUUID()}/1.db`, `${erased.file_id}/notes.txt`])
    theirs.push(put(directory, `files/${name}`));
  mkdirSync(empty);
  await deleteWork(client, erased);
  await cli("backup", directory);
  expect([...theirs, empty].filter((path) => !existsSync(path))).toEqual([]);
  expect(existsSync(part)).toBe(false);
});

test("a later backup stops if another program has started to use its scratch directory", async () => {
  const [{ cli }, directory] = [await newCluster(), newDirectory()];
  await cli("backup", directory);
  const theirs = put(directory, ".incomplete/download.iso");
  await expect(cli("backup", directory)).rejects.toThrow(`${theirs} doesn't belong`);
  expect(existsSync(theirs)).toBe(true);
});

test("a NAS's metadata in the scratch directory doesn't stop later backups", async () => {
  const [{ cli }, directory] = [await newCluster(), newDirectory()];
  await cli("backup", directory);
  put(directory, ".incomplete/@eaDir/index");
  await cli("backup", directory);
  expect(backupsIn(directory)).toHaveLength(2);
});

test.each([
  ['{"authority":"https://login.example"}', true],
  ["{}", true],
  ['// settings\n{"port":80}', true],
  ['{\n  "v": 1,\n  "urls": [\n    "https://queue', false],
  ['{\n  "v"', false],
  ["", false],
])("hasForeignServerFile for a server.json containing %j returns %s", (text, isForeign) => {
  const directory = newDirectory();
  writeFileSync(put(directory, "server.json"), text);
  expect(hasForeignServerFile(directory)).toBe(isForeign);
});

test.each([
  ["a generation that expires", "", "7"],
  ["a generation that is no longer kept", "", "0"],
  ["a spare that would be reused", "generations/.spare", "7"],
  ["a spare that is deleted", "generations/.spare", "0"],
])("a user's files are preserved at any depth inside %s", async (_, spare, keep) => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const backUp = (days: string) => at("2030-01-01T03:00Z", () => cli("backup", directory, "--keep", days));
  const work = await addWork(client, "erased");
  for (const _ of [1, 2, 3]) await backUp("7");
  const [, generation = ""] = backupsIn(directory);
  const files = spare ? join(directory, spare) : join(generation, "files");
  const names = ["notes.txt", "server.json", "n".repeat(255), "photos/1.jpg", "._notes/1", randomUUID()];
  const theirs = [
    put(generation, "notes.txt"),
    ...names.flatMap((name) => [put(files, name), put(join(files, work.file_id), name)]),
    put(files, `${randomUUID()}/0.0123456789abcdef/notes.txt`),
  ];
  const { errors } = await backUp(keep);
  expect(errors).toContain(`${generation}.notes.txt`);
  await deleteWork(client, work);
  await backUp("0");
  expect(backupsIn(directory)).toEqual([directory]);
  expect(foreignFilesIn(directory)).toHaveLength(theirs.length);
  expect(entriesIn(directory).filter((path) => path.includes(work.file_id))).toEqual([]);
});

test("foreign files aren't copied into a generation, and NAS metadata is deleted along with the generation", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const { file_id } = await addWork(client, "saved");
  await cli("backup", directory);
  put(directory, `files/${file_id}/notes.txt`);
  await cli("backup", directory);
  expect(foreignFilesIn(directory)).toHaveLength(1);
  put(backupsIn(directory)[1] ?? "", `files/${file_id}/@eaDir/index`);
  expect((await cli("backup", directory, "--keep", "0")).errors).toBe("");
  expect(foreignFilesIn(directory)).toHaveLength(1);
});

test("a download doesn't overwrite a foreign file or directory at its destination path", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const saved = await addWork(client, "saved");
  await cli("backup", directory, "--keep", "0");
  const part = firstPartIn(directory, saved);
  rmSync(part);
  put(part, "notes.txt");
  put(directory, `files/${(await addWork(client, "added")).file_id}`);
  await cli("backup", directory);
  expect(intactFilesIn(directory)).toHaveLength(2);
  expect(foreignFilesIn(directory)).toHaveLength(2);
});

test("the leftovers of a killed first backup aren't mistaken for foreign files", async () => {
  const [{ cli, client }, directory] = [await newCluster(), newDirectory()];
  const [early, late, work] = [newDirectory(), newDirectory(), await addWork(client, "saved")];
  for (const name of ["files", `.incomplete/${randomUUID()}`])
    mkdirSync(join(early, name), { recursive: true });
  const blocked = await addWork(client, "blocked");
  const resume = interceptRequests(async (url) => {
    if (!url.includes(blocked.file_id)) return;
    await expect.poll(() => existsSync(join(directory, "files", work.file_id))).toBe(true);
    const filter = (path: string) => !path.includes("/.troika-backup");
    cpSync(directory, late, { recursive: true, filter });
  });
  await cli("backup", directory);
  resume();
  for (const killed of [early, late]) {
    expect((await cli("backup", killed)).errors).toBe("");
    expect(intactFilesIn(killed)).toHaveLength(2);
  }
});

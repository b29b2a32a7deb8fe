/** Tests that a successful import is complete, and that a later import can add missing files. */
import { existsSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import promises from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { linesIn, scanExport } from "../../cli/backup/export-file.ts";
import { requireCopied } from "../../cli/backup/file-copy.ts";
import { withHash } from "../../cli/backup/server-file.ts";
import { troika } from "../cli/in-process.ts";
import { hashOfStored, sha256Of, TROIKA_TOKENS } from "../files/support.ts";
import { VERSIONS } from "../release/releases.ts";
import { recorded, VARIABLES } from "../upgrade/recorded.ts";
import {
  addWork,
  backupsIn,
  convertToLegacyBackup,
  copyOf,
  deleteWork,
  exportIn,
  exportOf,
  firstPartIn,
  flipBit,
  intactFilesIn,
  interceptRequests,
  newCluster,
  newDirectory,
} from "./support.ts";

/** Backs up a new cluster with three tasks. The last task's file is large enough to need its own request. */
async function backedUp() {
  const [old, directory] = [await newCluster(), newDirectory()];
  const works = [
    await addWork(old.client, "a"),
    await addWork(old.client, "b"),
    await addWork(old.client, "c", 300_000),
  ] as const;
  await old.cli("backup", directory);
  return { old, folder: directory, works };
}

const removeFile = (directory: string, { file_id }: { readonly file_id: string }) =>
  rmSync(join(directory, "files", file_id), { recursive: true });

test("an incomplete copy is rejected up front unless --accept-loss is passed, and a later import adds the missing files", async () => {
  const { folder, works } = await backedUp();
  const [[, missing, cut], copy, { cli, client, bucket }] = [works, copyOf(folder), await newCluster()];
  removeFile(copy, missing);
  await expect(cli("import", copy)).rejects.toThrow(`${missing.file_id} is missing`);
  truncateSync(firstPartIn(copy, cut), 10);
  await expect(cli("import", copy)).rejects.toThrow(`${cut.file_id} is truncated`);
  await expect(cli("import", copy)).rejects.toThrow("Use another copy");
  await expect(troika("backup", "--verify", copy)).rejects.toThrow(/(is|are) damaged/);
  expect([bucket.objects.size, (await client.tasks.list()).items]).toEqual([0, []]);

  const { errors } = await cli("import", copy, "--accept-loss");
  for (const { file_id } of [missing, cut]) expect(errors).toContain(`is missing file ${file_id}`);
  await addWork(client, "a client has used the cluster since");
  expect((await cli("import", folder)).errors).toBe("");
  for (const { file_id, sha256 } of works) expect(await hashOfStored(client, file_id)).toBe(sha256);
});

test("an export with a flipped bit at any position is rejected", async () => {
  const [{ folder }, { cli, client }] = [await backedUp(), await newCluster()];
  const [file, text] = [join(folder, "backup.jsonl"), exportIn(folder)];
  const places = [text.indexOf('"seed":"a"') + 8, text.indexOf('"export_id"') + 14];
  for (let place = 0; place < text.length; place += 97) places.push(place);
  for (const place of places) {
    flipBit(file, place);
    for (const path of [folder, file])
      await expect(cli("import", path), `${place}`).rejects.toThrow("backup.jsonl");
    await expect(troika("backup", "--verify", folder)).rejects.toThrow(/(is|are) damaged/);
    flipBit(file, place);
  }
  expect((await client.tasks.list()).items).toEqual([]);
  writeFileSync(file, `\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");
  expect((await troika("backup", "--verify", folder)).output).toMatch(/is intact: .* 3 of 3 files, from /);
});

test.each([
  ["its first file", "/import/files(/|$)", true],
  ["its first file, and loses none", "/import/files(/|$)", false],
  ["its first line", "/import$", true],
])(
  "an import never mixes two backups if the backup is replaced midway (before %s)",
  async (_, route, deletes) => {
    const { old, folder, works } = await backedUp();
    const { cli, client } = await newCluster();
    if (deletes) await deleteWork(old.client, works[2]);
    await addWork(old.client, "new");
    let renewal: Promise<unknown> | undefined;
    interceptRequests(async (url) => {
      if (!new RegExp(route).test(url)) return;
      renewal ??= old.cli("backup", folder);
      await renewal;
    });
    await cli("import", folder).catch(async (error: Error) => {
      expect([error.message, (await client.tasks.list()).items]).toEqual([
        expect.stringContaining("Run the command again"),
        [],
      ]);
      await cli("import", folder);
    });
    const { items } = await client.files.list();
    expect(items).toHaveLength(3);
    for (const { file_id, sha256 } of items) expect(await hashOfStored(client, file_id)).toBe(sha256);
  },
);

test("without a manifest, a truncated file aborts the import, and a missing file causes a warning", async () => {
  const [{ folder, works }, { cli, client }] = [await backedUp(), await newCluster()];
  const [file] = works;
  const copy = convertToLegacyBackup(copyOf(folder));
  truncateSync(firstPartIn(copy, file), 10);
  await expect(cli("import", copy)).rejects.toThrow(`${file.file_id} is truncated`);
  removeFile(copy, file);
  expect((await cli("import", copy)).errors).toMatch(/could not be checked.* rerun the import/s);
  await cli("import", convertToLegacyBackup(folder));
  expect(await hashOfStored(client, file.file_id)).toBe(file.sha256);
});

test("an import warns that it can't check an export if the manifest belongs to a different export", async () => {
  const [{ old, folder }, { cli }] = [await backedUp(), await newCluster()];
  const earlier = readFileSync(join(folder, "backup.manifest.json"));
  await old.cli("backup", folder);
  writeFileSync(join(folder, "backup.manifest.json"), earlier);
  expect((await cli("import", folder)).errors).toContain("could not be checked");
});

test("--verify reports a backup without a manifest as unchecked, and fails if there is no backup", async () => {
  const { old, folder } = await backedUp();
  const { output } = await troika("backup", "--verify", convertToLegacyBackup(folder));
  expect(output).toMatch(/ is not fully checked: .* 3 of 3 files, .*no manifest/);
  const { backups } = JSON.parse((await troika("backup", "--verify", folder, "--json")).output);
  expect(backups).toMatchObject([{ state: "unchecked" }]);
  rmSync(join(folder, "backup.jsonl"));
  for (const path of [folder, join(folder, "absent")])
    await expect(troika("backup", "--verify", path)).rejects.toThrow(`${path} has no backup.jsonl`);
  await expect(old.cli("import", folder)).rejects.toThrow(`${folder} has no backup.jsonl`);
});

test("--verify detects a truncated server.json", async () => {
  const { folder } = await backedUp();
  const [file, text] = [join(folder, "server.json"), JSON.stringify({ v: 1, urls: [] })];
  writeFileSync(file, text);
  expect((await troika("backup", "--verify", folder)).output).toContain(" is intact");
  for (const cut of ["", text.slice(0, -3)]) {
    writeFileSync(file, cut);
    await expect(troika("backup", "--verify", folder)).rejects.toThrow(/(is|are) damaged/);
  }
});

test("--verify detects a corrupted or missing server.json", async () => {
  const { folder, old } = await backedUp();
  const file = join(folder, "server.json");
  const text = JSON.stringify(withHash({ v: 1, variables: { S3_SECRET_ACCESS_KEY: "secret" } }), null, 2);
  writeFileSync(file, text);
  await old.cli("backup", folder);
  expect((await troika("backup", "--verify", folder)).output).toContain(" is intact");
  flipBit(file, text.indexOf("secret"));
  await expect(troika("backup", "--verify", folder)).rejects.toThrow(/(is|are) damaged/);
  rmSync(file);
  rmSync(join(folder, "generations"), { recursive: true });
  await expect(troika("backup", "--verify", folder)).rejects.toThrow(/(is|are) damaged/);
});

test("backups from every release can be imported", async () => {
  // An import refuses a cluster that keeps less than the old one did.
  const { RETENTION_MS } = VARIABLES;
  for (const version of VERSIONS) {
    const [directory, { cli }] = [newDirectory(), await newCluster({ RETENTION_MS })];
    mkdirSync(join(directory, "files"), { recursive: true });
    writeFileSync(join(directory, "backup.jsonl"), await recorded(version, "export.jsonl"));
    expect((await cli("import", directory, "--accept-settings")).output, version).toContain("Imported all");
  }
}, 120_000);

test("a backup reports lost or unreadable files, and still saves the others", async () => {
  const [{ cli, client, bucket, keyOf }, directory] = [await newCluster(), newDirectory()];
  const [lost, unreadable, good] = [
    await addWork(client, "a"),
    await addWork(client, "b"),
    await addWork(client, "c"),
  ];
  bucket.objects.delete(keyOf(lost));
  bucket.objects.set(keyOf(unreadable), Buffer.from("cut"));
  const { errors } = await cli("backup", directory);
  for (const { file_id } of [lost, unreadable]) expect(errors).toContain(`is missing file ${file_id}`);
  expect(intactFilesIn(directory)).toEqual([good.file_id]);
  expect((await client.cluster.get()).warnings).toContainEqual(
    expect.stringContaining("backup is missing 2 files"),
  );
  expect((await troika("backup", "--verify", directory)).output).toContain(
    `${lost.file_id} is missing, because the cluster couldn't serve it`,
  );
  expect((await (await newCluster()).cli("import", directory)).errors).toContain(
    `is missing file ${lost.file_id}`,
  );
});

test("--files-only repairs lost and damaged files without changing records or restoring deleted files", async () => {
  const { old, folder, works } = await backedUp();
  const { cli, client, bucket, keyOf } = old;
  const [deleted, lost, damaged] = works;
  const deletedKey = keyOf(deleted);
  await deleteWork(client, deleted);
  for (const key of [deletedKey, keyOf(lost)]) bucket.objects.delete(key);
  bucket.objects.get(keyOf(damaged))?.fill(0);
  const records = async () =>
    (await exportOf(client)).filter((line) => !line.includes(deleted.file_id)).slice(1, -1);
  const before = await records();
  await expect(cli("import", folder)).rejects.toThrow("group-not-empty");
  await expect(cli("import", folder)).rejects.toThrow(/cluster.*import into a new cluster/);

  const copy = copyOf(folder);
  flipBit(firstPartIn(copy, lost));
  await expect(cli("import", copy, "--files-only")).rejects.toThrow(`cannot serve either: ${lost.file_id}`);
  expect([keyOf(lost), await hashOfStored(client, damaged.file_id)]).toEqual(["", damaged.sha256]);
  const { output } = await cli("import", folder, "--files-only", "--json");
  expect(JSON.parse(output)).toEqual({ repaired: [lost.file_id], intact: 1 });
  expect(await hashOfStored(client, lost.file_id)).toBe(lost.sha256);
  expect([await records(), [...bucket.objects.keys()].sort()]).toEqual([
    before,
    [lost, damaged].map(keyOf).sort(),
  ]);
});

test("the cluster replaces a file only if the new content matches the recorded hash", async () => {
  const { old, works } = await backedUp();
  const [file] = works;
  const part = { file_id: file.file_id, part: old.keyOf(file).split("/")[2], file_sha256: file.sha256 };
  const body = JSON.stringify({ parts: [{ ...part, base64: Buffer.alloc(file.bytes).toString("base64") }] });
  const response = await fetch(`${old.url}/api/v1/cluster/import/files`, { method: "POST", body });
  expect(await response.json()).toMatchObject({ code: "hash-mismatch" });
  expect(await hashOfStored(old.client, file.file_id)).toBe(file.sha256);
});

test("a damaged file is repaired in every generation, and a damaged export doesn't block the next backup", async () => {
  const { old, folder, works } = await backedUp();
  await old.cli("backup", folder, "--keep", "7");
  flipBit(firstPartIn(folder, works[0]));
  await expect(troika("backup", "--verify", folder)).rejects.toThrow("2 of the 2 backups");
  writeFileSync(join(folder, "backup.jsonl"), "damaged");
  const { errors } = await old.cli("backup", folder);
  const [, held = ""] = /was set aside in (.*?) because its export or manifest is damaged/.exec(errors) ?? [];
  expect(readFileSync(join(held, "backup.jsonl"), "utf8")).toBe("damaged");
  expect(existsSync(firstPartIn(held, works[1]))).toBe(true);
  rmSync(held, { recursive: true });
  expect(backupsIn(folder).map((path) => intactFilesIn(path).length)).toEqual([3, 3]);
});

function restoreAtEnd(spy: { mockRestore(): void }): void {
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

test("a file is repaired in every generation even if the backup is interrupted", async () => {
  const { old, folder, works } = await backedUp();
  await old.cli("backup", folder);
  flipBit(firstPartIn(folder, works[0]));
  const { rename } = promises;
  const spy = vi.spyOn(promises, "rename").mockImplementation(async (from, to) => {
    await rename(from, to);
    if (to === firstPartIn(folder, works[0])) throw new Error("interrupted");
  });
  restoreAtEnd(spy);
  await expect(old.cli("backup", folder)).rejects.toThrow("interrupted");
  expect(backupsIn(folder).map((path) => intactFilesIn(path).length)).toEqual([3, 3]);
});

test("parts copied by rclone are fsynced, along with their directories", async () => {
  const { old, folder, works } = await backedUp();
  const { files } = await scanExport(linesIn(join(folder, "backup.jsonl")), "the export");
  const opened = vi.spyOn(promises, "open");
  restoreAtEnd(opened);
  await requireCopied(old.client, join(folder, "files"), files);
  const parts = works.map((work) => firstPartIn(folder, work));
  expect(opened.mock.calls.map(([path]) => path)).toEqual(
    expect.arrayContaining([...parts, ...parts.map((part) => dirname(part))]),
  );
});

test("an import lists the tokens that it restored, unless authentication is off", async () => {
  const [{ folder }, { cli }] = [await backedUp(), await newCluster()];
  const [head, ...rest] = exportIn(convertToLegacyBackup(folder))
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const tokens = Object.entries({ valid: {}, revoked: { ended: true }, expired: { expires_at: 1 } }).map(
    ([name, fields]) => ({
      type: "token",
      record: { v: 1, name, role: "prover", sha256: sha256Of(name), ...fields },
    }),
  );
  rest.at(-1).lines += tokens.length;
  writeFileSync(
    join(folder, "backup.jsonl"),
    [head, ...tokens, ...rest].map((line) => JSON.stringify(line)).join("\n"),
  );
  expect((await cli("import", folder)).errors).not.toContain("these tokens");
  vi.stubEnv("TROIKA_TOKEN", "root");
  onTestFinished(() => void vi.unstubAllEnvs());
  const guarded = await newCluster({ TROIKA_TOKENS });
  expect((await guarded.cli("import", folder)).errors).toMatch(/these tokens: valid\. .*revoke it again/);
});

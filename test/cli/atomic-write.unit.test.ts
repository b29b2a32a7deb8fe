/** Tests writing results, tokens and keys when the disk fills up partway through. */
import {
  chmodSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import disk from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { saveOrExplain } from "../../cli/submit/result.ts";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import type { TaskView } from "../../src/api/tasks.ts";
import { createClient } from "../../src/client/index.ts";
import { troika } from "./in-process.ts";

let out: string;
beforeEach(() => {
  out = mkdtempSync(join(tmpdir(), "troika whole-"));
  return () => rmSync(out, { recursive: true });
});

const contents = () =>
  Object.fromEntries(readdirSync(out).map((name) => [name, readFileSync(join(out, name), "utf8")]));

/**
 * Simulates a disk that fills up after `files` writes. Later files are created empty, and the write fails
 * with ENOSPC.
 */
function fillDiskAfter(files: number): void {
  const { writeFile } = disk;
  let left = files;
  const spy = vi.spyOn(disk, "writeFile").mockImplementation(async (path, content, options) => {
    await writeFile(path, left > 0 ? content : "", options);
    if (left-- <= 0) throw Object.assign(new Error("no space left"), { code: "ENOSPC", syscall: "write" });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

function save(version: string): Promise<readonly string[]> {
  const url = "http://localhost:1";
  const client = createClient({ url, fetch: async () => Response.json({ version }) });
  const task = { task_id: "t", proof: { version }, public_inputs: [version] } as unknown as TaskView;
  return saveOrExplain(client, task, out, { out, url });
}

test("a full disk leaves no partial result, and the error shows the command to download it again", async () => {
  fillDiskAfter(0);
  await expect(save("1")).rejects.toThrow(`troika -- proof t --out '${out}' --url http://localhost:1`);
  expect(contents()).toEqual({});
});

test("a previously saved result stays intact if the disk fills up while it is being replaced", async () => {
  expect(await save("1")).toHaveLength(3);
  const earlier = contents();
  fillDiskAfter(2);
  await expect(save("2")).rejects.toThrow(/no space left/i);
  expect(contents()).toEqual(earlier);
});

test("a full disk doesn't destroy the secrets file or leave an empty key file", async () => {
  const file = join(out, "secrets.json");
  writeFileSync(file, '{"OTHER":"secret"}');
  fillDiskAfter(0);
  await expect(troika("token", "ann", "prover", "--file", file)).rejects.toThrow(/no space left/i);
  await expect(troika("key", join(out, "troika.key"))).rejects.toThrow(/no space left/i);
  expect(contents()).toEqual({ "secrets.json": '{"OTHER":"secret"}' });
});

test("a file that is replaced keeps its mode, and a symbolic link keeps its target", async () => {
  const [target, link] = [join(out, "target"), join(out, "link")];
  writeFileSync(target, "old");
  chmodSync(target, 0o640);
  symlinkSync(target, link);
  await writeAtomically(new Map([[link, "new"]]));
  expect(contents()).toEqual({ link: "new", target: "new" });
  expect([lstatSync(link).isSymbolicLink(), statSync(target).mode & 0o777]).toEqual([true, 0o640]);
});

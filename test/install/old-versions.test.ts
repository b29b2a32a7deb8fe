/**
 * Tests deleting old versions, using a directory as the machine's root. `npm run trial -- install` covers the
 * same under systemd.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { deleteOldVersions } from "../../cli/install/old-versions.ts";
import { captureOutput } from "./fake-machine.ts";

const [OLD, CURRENT] = ["troika-0.9.0-x64-0123abcd", "troika-0.10.0-x64-4567abcd"];
const OLD_NODE = `/usr/local/lib/${OLD}/bin/node`;
let root: string;

function place(path: string): string {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  return join(root, path);
}
const write = (path: string, text = "") => writeFileSync(place(path), text);
const link = (path: string, target: string) => symlinkSync(target, place(path));
const versions = () => readdirSync(join(root, "usr/local/lib")).sort();
const cleanUp = () =>
  captureOutput(async () => deleteOldVersions(root, join(root, "usr/local/lib", CURRENT)));

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "troika-versions-"));
  for (const name of [OLD, CURRENT]) write(`usr/local/lib/${name}/package.json`);
  write("proc/self/cmdline");
});
afterEach(() => rmSync(root, { recursive: true }));

test("an unused version is deleted without affecting unrelated directories or symlink targets", async () => {
  const others = ["troika", "troika-0.8.0", `${OLD}.saved`, "node_modules"];
  for (const name of others) write(`usr/local/lib/${name}/package.json`);
  write("data/package.json");
  link(`usr/local/lib/${OLD}/data`, join(root, "data"));
  link("usr/local/lib/troika-0.9.1-x64-0123abcd", join(root, "data"));
  link("etc/systemd/system/masked.service", "/dev/null");
  link("usr/local/bin/dangling", "nowhere");
  link("usr/local/bin/X11", ".");
  expect(await cleanUp()).toBe(`  Deleted ${join(root, "usr/local/lib", OLD)}`);
  expect(versions()).toEqual([...others, CURRENT, "troika-0.9.1-x64-0123abcd"].sort());
  expect(readdirSync(join(root, "data"))).toEqual(["package.json"]);
});

test.each([
  ["usr/local/bin/troika-pool", write],
  ["usr/local/bin/node", link],
  ["etc/systemd/system/troika-backup.service", write],
  ["etc/systemd/system/troika.service.d/override.conf", write],
  ["etc/troika/pool.env", write],
  ["proc/7/cmdline", write],
  ["proc/7/exe", link],
])("a version is kept while %s refers to it", async (path, create) => {
  create(path, OLD_NODE);
  expect(await cleanUp()).toBe("");
  expect(versions()).toContain(OLD);
});

test("an incomplete version is kept while tar may still be unpacking it", async () => {
  rmSync(join(root, "usr/local/lib", OLD, "package.json"));
  expect(await cleanUp()).toBe("");
  const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 7_200_000);
  onTestFinished(() => clock.mockRestore());
  expect(await cleanUp()).toContain("Deleted");
});

test("nothing is deleted if /proc is unavailable", async () => {
  rmSync(join(root, "proc/self"), { recursive: true });
  expect(await cleanUp()).toContain("an old version was not deleted");
  expect(versions()).toContain(OLD);
});

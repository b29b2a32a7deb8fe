/** `troika init`: what it writes, keeps and refuses. test/package runs what it has written. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { troika } from "./in-process.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "troika init "));
});
afterEach(() => rmSync(root, { recursive: true }));

const read = (name: string): string => readFileSync(join(root, name), "utf8");
const write = (name: string, text: string): void => writeFileSync(join(root, name), text);
const settingsOf = (toml: string): readonly string[] => toml.match(/^[^#\n].*/gm) ?? [];

test("the configuration has all settings of Troika's own, except for the build", async () => {
  await troika("init", root);
  const own = settingsOf(readFileSync(new URL("../../wrangler.toml", import.meta.url), "utf8"));
  expect(settingsOf(read("wrangler.toml"))).toEqual(
    own.filter((line) => !/^(\[build|command|watch_dir)/.test(line)),
  );
  expect(read("wrangler.toml")).toContain('INPUT_RETENTION = "until-proved"');
});

test("a second call keeps what the user has changed, also in files saved on Windows", async () => {
  write(".gitignore", "\uFEFFnode_modules\r\n.env");
  await troika("init", root);
  const ignored = read(".gitignore");
  expect(ignored).toMatch(/^\uFEFFnode_modules\r\n\.env\r\n\.troika\/\r\n/);
  const changed = `\uFEFF${read("wrangler.toml").replaceAll("\n", "\r\n").replaceAll('"', "'")}`;
  write("wrangler.toml", changed);
  await troika("init", root);
  expect([read("wrangler.toml"), read(".gitignore")]).toEqual([changed, ignored]);
});

test.each(["wrangler.toml", "wrangler.jsonc", "src/worker.ts"])(
  "beside another program's %s, nothing is written",
  async (name) => {
    mkdirSync(join(root, "src"));
    write(name, "# theirs");
    await expect(troika("init", root)).rejects.toThrow(`${join(root, name)} already exists`);
    expect(readdirSync(root, { recursive: true }).toSorted()).toEqual(["src", name]);
    expect(read(name)).toBe("# theirs");
  },
);

test("a configuration in UTF-16 is refused, and not taken for that of another program", async () => {
  await troika("init", root);
  writeFileSync(join(root, "wrangler.toml"), `\uFEFF${read("wrangler.toml")}`, "utf16le");
  await expect(troika("init", root)).rejects.toThrow("Save it as UTF-8");
});

test("a folder that cannot be made is named", async () => {
  write("file", "");
  await expect(troika("init", join(root, "file", "queue"))).rejects.toThrow(/file.queue.* not a directory/);
});

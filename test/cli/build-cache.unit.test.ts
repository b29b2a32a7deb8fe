/**
 * Tests the Worker build cache in a Git checkout. The Worker must be rebuilt only when a source file has
 * changed, and a stale build must never run.
 */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { buildOrReuse } from "../../cli/worker/build-cache.ts";

const PACKAGES = "node_modules/.package-lock.json";
const CACHE = "node_modules/.troika-worker";
const SOURCES = ["src/a/b.ts", "cli/worker/c.ts", "package.json", "tsconfig.json", PACKAGES];

function newClone() {
  const root = mkdtempSync(join(tmpdir(), "troika clone-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const at = (path: string) => join(root, path);
  function write(path: string, text: string): void {
    mkdirSync(dirname(at(path)), { recursive: true });
    writeFileSync(at(path), text);
  }
  for (const path of SOURCES) write(path, "old");
  let builds = 0;
  /** Simulates a start, and returns the sequence number of the build that it would run. */
  async function start(meanwhile = () => {}): Promise<number> {
    rmSync(at("run/worker.js"), { force: true });
    await buildOrReuse(root, at("run"), async (directory) => {
      meanwhile();
      mkdirSync(directory, { recursive: true });
      writeFileSync(join(directory, "worker.js"), String(++builds));
    });
    return Number(readFileSync(at("run/worker.js"), "utf8"));
  }
  return { at, write, start };
}

test.each(SOURCES)("a build is reused until %s changes", async (path) => {
  const { write, start } = newClone();
  expect([await start(), await start()]).toEqual([1, 1]);
  write(path, "new");
  expect([await start(), await start()]).toEqual([2, 2]);
});

test("renaming a source triggers a rebuild, and a cached build replaces the entire output directory", async () => {
  const { at, write, start } = newClone();
  await start();
  renameSync(at("src/a/b.ts"), at("src/a/d.ts"));
  expect(await start()).toBe(2);
  write("run/left.wasm", "");
  expect([await start(), readdirSync(at("run"))]).toEqual([2, ["worker.js"]]);
});

test("a build isn't cached if a source changed while it ran", async () => {
  const { write, start } = newClone();
  await start(() => write("src/a/b.ts", "new"));
  write("src/a/b.ts", "old");
  expect(await start()).toBe(2);
});

test("a truncated or unwritable cache falls back to building", async () => {
  const { at, write, start } = newClone();
  await start();
  truncateSync(at(CACHE), readFileSync(at(CACHE)).length - 5);
  expect([await start(), await start()]).toEqual([2, 2]);
  rmSync(at(CACHE));
  write(`${CACHE}/in the way`, "");
  expect([await start(), await start(), readdirSync(at("node_modules")).length]).toEqual([3, 4, 2]);
});

test("nothing is cached without node_modules/.package-lock.json", async () => {
  const { at, start } = newClone();
  rmSync(at(PACKAGES));
  expect([await start(), await start()]).toEqual([1, 2]);
});

test("other users can't write to the cache, either directly or by planting files in a host's directory", async () => {
  const { at, write, start } = newClone();
  const umask = process.umask(0);
  onTestFinished(() => void process.umask(umask));
  await start(() => write("run/planted.js", ""));
  expect(statSync(at(CACHE)).mode & 0o777).toBe(0o644);
  expect([await start(), readdirSync(at("run"))]).toEqual([1, ["worker.js"]]);
});

test("a build error is reported instead of falling back to the cached build", async () => {
  const { write, start } = newClone();
  await start();
  write("src/a/b.ts", "wrong");
  await expect(start(() => JSON.parse("wrong"))).rejects.toThrow(SyntaxError);
});

/**
 * Checks that Raft and the state machine are pure. They must not import each other or any Cloudflare or
 * runtime API, and may receive time and randomness only as arguments. This test inspects their source code,
 * while `runtimes.browser.test.ts` checks that a simulation produces the same transcript in every runtime.
 */
import { readdirSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { transformSync } from "esbuild";
import { describe, expect, test } from "vitest";

const SOURCE = new URL("../../src/", import.meta.url);

/** APIs whose behavior may differ between runs or between runtimes. */
const IMPURE = [
  /\bDate\.now\b/,
  /\bDate\(\s*\)/,
  /\bMath\.random\b/,
  /\b(?:set|clear)(?:Timeout|Interval|Immediate)\b/,
  /\bqueueMicrotask\b/,
  /\b(?:performance|crypto|process|globalThis|navigator|scheduler)\./,
  /\b(?:fetch|structuredClone)\(/,
  /\b(?:await|async)\b/,
  /\bPromise\b/,
  /\b(?:Intl\b|toLocale)/,
];

function impurities(source: string): readonly string[] {
  const { code } = transformSync(source, { loader: "ts", legalComments: "none" });
  return IMPURE.flatMap((pattern) => pattern.exec(code)?.[0] ?? []);
}

/**
 * Returns the imports, including type imports, that point outside the directory being checked. `file` is
 * relative to that directory.
 */
function foreignImports(source: string, file: string): readonly string[] {
  const named = source.matchAll(/\b(?:from|import)\s*\(?\s*["']([^"']+)["']/g);
  return Array.from(named, ([, name = ""]) => name).filter(
    (name) => !/^\.\.?\/.+\.ts$/.test(name) || posix.join(posix.dirname(file), name).startsWith("../"),
  );
}

test("the purity checks detect forbidden calls and imports", () => {
  expect(impurities("const a: number = Date.now() + new Date().getTime() + Math.random();")).toHaveLength(3);
  expect(impurities("globalThis.setTimeout(() => {}, 1); // performance.now")).toHaveLength(2);
  expect(impurities("/** Date.now is for others. */ const at = new Date(now).toISOString();")).toEqual([]);
  const imports = `import type { A } from "./a.ts"; export * from "../b.ts"; import "c"; await import("node:d");`;
  expect(foreignImports(imports, "file.ts")).toEqual(["../b.ts", "c", "node:d"]);
  expect(foreignImports(imports, "folder/file.ts")).toEqual(["c", "node:d"]);
  expect(foreignImports('import "../../b.ts"; import "./../../b.ts";', "folder/file.ts")).toHaveLength(2);
});

describe.each(["raft", "state-machine"])("src/%s", (directory) => {
  const entries = readdirSync(new URL(`${directory}/`, SOURCE), { recursive: true, encoding: "utf8" });
  const files = entries.filter((entry) => entry.endsWith(".ts"));
  const sources = files.map((file) => readFileSync(new URL(`${directory}/${file}`, SOURCE), "utf8"));

  test("contains several files, all TypeScript except for its README", () => {
    expect(files.length).toBeGreaterThan(1);
    for (const entry of entries) expect(entry).toMatch(/^(?:[a-z-]+\/)*[a-z-]+(?:\.ts)?$|^README\.md$/);
  });

  test("imports nothing from outside its directory", () => {
    for (const [place, source] of sources.entries()) {
      expect(foreignImports(source, files[place] ?? ""), `${directory}/${files[place]}`).toEqual([]);
    }
  });

  test("uses no clock, randomness, timers or promises", () => {
    for (const [place, source] of sources.entries()) {
      expect(impurities(source), `${directory}/${files[place]}`).toEqual([]);
    }
  });
});

test("the leader's worker liveness code is also pure", () => {
  const source = readFileSync(new URL("replica/leader/worker-liveness.ts", SOURCE), "utf8");
  expect(impurities(source)).toEqual([]);
});

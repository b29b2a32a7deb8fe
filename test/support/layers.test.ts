import { existsSync, globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import configuration from "../../vitest.config.ts";
import { layerOf } from "./layers.ts";
import { SLOWEST } from "./slowest-first.ts";

const ROOT = new URL("../../", import.meta.url);

test("the full CI run includes every test file", () => {
  const scripts: Record<string, string> = manifest.scripts;
  const commands = Array.from(
    readFileSync(new URL(".ci/run", ROOT), "utf8").matchAll(/^ *tests (\S+)(.*)/gm),
    ([, script = "", more]) => `${scripts[script]} ${more}`,
  );
  const prefixes = commands.flatMap((command) => command.match(/(?<=--project='?)\w+(?=\*)/g) ?? []);
  const projects = configuration.test?.projects as { test: { name: string; include: string[] } }[];
  const run = projects.flatMap(({ test: { name, include } }) =>
    prefixes.some((prefix) => name.startsWith(prefix)) ? include : [],
  );
  // The package test also runs an example's tests, in a project that has Troika installed.
  run.push(
    ...(readFileSync(new URL("test/package/package.test.ts", ROOT), "utf8").match(
      /examples\/\S+\.test\.ts/g,
    ) ?? []),
  );
  const files = globSync("**/*.test.{ts,tsx,js,mjs}", { cwd: ROOT, exclude: ["**/node_modules", "dist"] });
  expect(files.length).toBeGreaterThan(300);
  expect(run.toSorted()).toEqual(files.toSorted());
});

test("every file in SLOWEST exists", () => {
  expect(SLOWEST.filter((file) => !existsSync(new URL(file, ROOT)))).toEqual([]);
});

const SLOW = readFileSync(new URL(".ci/slow-tests", ROOT), "utf8").match(/^[^#\n].*/gm) ?? [];

test("every entry in .ci/slow-tests matches exactly one test file, without duplicates", () => {
  const files = globSync("{test,bench/test}/**/*.test.ts", { cwd: ROOT, exclude: ["**/node_modules"] });
  // Vitest selects files by substring, so an entry must not match any other file either.
  const selected = files.filter((file) => SLOW.some((entry) => file.includes(entry)));
  expect(selected.toSorted()).toEqual(SLOW.toSorted());
});

test("no file that `npm test` runs is listed as slow", () => {
  expect(SLOW.filter((file) => ["unit", "smoke"].includes(layerOf(file)))).toEqual([]);
});

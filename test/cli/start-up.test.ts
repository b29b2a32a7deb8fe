/** Loading modules dominates the time of a short command, and one careless import can double it. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";

/** Defines one command, and prints the packages that this loaded. */
const PROGRAM = `
  import { registerHooks } from "node:module";

  const packages = new Set();
  registerHooks({
    load(url, context, next) {
      packages.add(/.*\\/node_modules\\/((?:@[^/]+\\/)?[^/]+)/.exec(url)?.[1]);
      return next(url, context);
    },
  });
  const { createProgram } = await import("${new URL("../../cli/program.ts", import.meta.url)}");
  await createProgram(process.argv[1]);
  console.log(JSON.stringify([...packages].filter(Boolean).sort()));`;

const COMMON = ["@exodus/bytes", "commander"];

test.for([
  { command: "tasks", more: [] },
  { command: "cluster", more: [] },
  { command: "submit", more: ["@noble/hashes", "smol-toml"] },
])("$command loads only the packages that it needs", async ({ command, more }) => {
  const args = ["--input-type=module", "-e", PROGRAM, command];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(JSON.parse(stdout)).toEqual([...COMMON, ...more].sort());
});

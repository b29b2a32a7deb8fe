/** Loading modules dominates the time of a short command, and one careless import can double it. */
import { expect, test } from "vitest";
import { packagesLoadedBy } from "../support/loaded-packages.ts";

const PROGRAM = new URL("../../cli/program.ts", import.meta.url);
const COMMON = ["@exodus/bytes", "commander"];

test.for([
  { command: "tasks", more: [] },
  { command: "cluster", more: [] },
  { command: "submit", more: ["@noble/hashes", "smol-toml"] },
])("$command loads only the packages that it needs", async ({ command, more }) => {
  const loaded = await packagesLoadedBy(`await (await import("${PROGRAM}")).createProgram("${command}");`);
  expect(loaded).toEqual([...COMMON, ...more].sort());
});

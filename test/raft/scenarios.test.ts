/**
 * Runs the scenario scripts that illustrate the Raft core, and compares their output with what each script
 * records. If you change the output, run `npm test -- test/raft/scenarios.test.ts -u` and review the diff.
 */

import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { run } from "./scenarios/script.ts";

const DIRECTORY = new URL("scenarios/", import.meta.url);
const NAMES = readdirSync(DIRECTORY).filter((name) => name.endsWith(".txt"));

test.for(NAMES)("%s matches its recorded output", async (name) => {
  const file = fileURLToPath(new URL(name, DIRECTORY));
  await expect(run(readFileSync(file, "utf8"), name)).toMatchFileSnapshot(file);
});

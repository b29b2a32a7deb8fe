/**
 * Scenarios that explain the core: scripts together with their output. If a change of the core changes the
 * output, update them with `npm test -- test/raft/scenarios.test.ts -u` and review the difference.
 */

import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { run } from "./scenarios/script.ts";

const FOLDER = new URL("scenarios/", import.meta.url);
const NAMES = readdirSync(FOLDER).filter((name) => name.endsWith(".txt"));

test.for(NAMES)("%s prints what is recorded in it", async (name) => {
  const file = fileURLToPath(new URL(name, FOLDER));
  await expect(run(readFileSync(file, "utf8"), name)).toMatchFileSnapshot(file);
});

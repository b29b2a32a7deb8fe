/** Tests which settings `circuits add` preserves when the circuit is already registered. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { startClusterForTest } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

test("flags change only their own settings, and a definition file replaces all of them", async (context) => {
  const { url, directory } = await startClusterForTest(context, { variables: { REPLICAS: "1" } });
  const { circuits } = createClient({ url });
  const add = async (...args: string[]) =>
    (await troika("circuits", "add", "own", ...args, "--url", url)).output;
  const settings = { max_runtime_ms: 90_000, description: "Blocks", setup: "a ceremony" };
  await circuits.put("own", { system: "external", ...settings });
  const repeated = await add("--external");
  expect(await circuits.get("own")).toMatchObject(settings);
  expect(repeated).toContain("keeps its time limit of 90 s");
  expect(repeated).toContain("It accepts unsealed tasks");
  const flags = ["--external", "--sealed-only", "--url", url];
  for (const more of [["--dry-run"], []])
    expect((await troika("circuits", "add", "sealed", ...flags, ...more)).output).toContain(
      "It accepts only sealed tasks.\nIt has no time limit.",
    );

  expect(await add("--external", "--max-runtime", "7200", "--setup", "another")).toContain("7200 s");
  await add("--external", "--max-runtime", "none", "--dry-run");
  expect(await circuits.get("own")).toMatchObject({ max_runtime_ms: 7_200_000, setup: "another" });
  await add("--external", "--max-runtime", "none");
  expect(await circuits.get("own")).not.toHaveProperty("max_runtime_ms");

  const file = join(directory, "own.json");
  writeFileSync(file, '{"system": "external"}');
  await add(`@${file}`, "--max-runtime", "5");
  expect(await circuits.get("own")).toMatchObject({ max_runtime_ms: 5_000, description: "" });
  expect(await add(`@${file}`)).toContain("time limit of 5 s is removed");
  expect(await circuits.get("own")).not.toHaveProperty("max_runtime_ms");
  for (const wrong of ["0", "2h", "604801"])
    await expect(add("--external", "--max-runtime", wrong)).rejects.toThrow(
      "seconds from 1 to 604800, or none",
    );
});

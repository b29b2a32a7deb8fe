/** Tests the guide's commands for sealing a task with the `age` CLI. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SECRET, type SealedFixture, startSealedFixture } from "./sealed-fixture.ts";
import { sealingShell } from "./sealing-shell.ts";

const hasAge = spawnSync("age", ["--version"]).status === 0;
const guide = readFileSync(new URL("../../docs/reference/formats.md", import.meta.url), "utf8");

let setting: SealedFixture;
let recipient: string;

const shell = (script: string) => sealingShell(setting, recipient, script);

describe.skipIf(!hasAge)("sealed tasks with the age CLI", { timeout: 120_000 }, () => {
  beforeAll(async () => {
    setting = await startSealedFixture();
    recipient = await shell("age-keygen -o pool.key && age-keygen -y pool.key");
    await setting.startPool({ TROIKA_IDENTITY_FILE: setting.at("pool.key"), CIRCUITS: "echo" });
  }, 120_000);
  afterAll(() => setting?.close());

  test("the guide's age commands seal a task with a file, and decrypt its result once the pool has proved it", async () => {
    const [, script = ""] = /## Seal a task with age[\s\S]*?```bash\n([\s\S]*?)```/.exec(guide) ?? [];
    setting.written("input.json", `{"n":${SECRET}1234567890}`);
    setting.written("trace.bin", SECRET);
    await shell(script.replaceAll("rollup", "echo"));
    expect(readFileSync(setting.at("receipt"), "utf8")).toBe(`{"n":${SECRET}1234567890}${SECRET}`);
  });

  test("the secret doesn't appear in any request, log, export or store", () => setting.expectNoSecret());
});

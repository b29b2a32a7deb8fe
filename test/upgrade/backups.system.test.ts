/** Backups, imports and retired circuits in a cluster that the last release has founded. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { troika } from "../cli/in-process.ts";
import { exportIn, newFolder } from "../files/backup-setting.ts";
import { COMMITS } from "../release/releases.ts";
import { Group, REPLICAS } from "../support/group.ts";
import { startOlder } from "./older-replicas.ts";

test("what needs the newest rules waits until the upgrade is finalized, and a backup does not", async () => {
  const workerd = await startOlder(COMMITS.at(-1) ?? "");
  onTestFinished(() => workerd.close());
  const group = new Group(workerd.url);
  await group.ready();
  for (const name of REPLICAS) {
    await fetch(`${workerd.url}/upgrade/${name}`, { method: "POST" });
    await group.fault(name, { action: "reset" });
    await expect.poll(async () => (await group.client.health(name)).raft.rules).toBeDefined();
    await group.ready();
  }
  const [{ circuits, cluster }, folder] = [group.client, newFolder()];
  const cli = (...args: readonly string[]) => troika(...args, "--url", workerd.url);
  expect((await cli("backup", folder)).errors).toBe("");
  const register = () => circuits.put("blocks", { system: "risc0", image_id: `0x${"11".repeat(32)}` });
  await register();
  await circuits.retire("blocks");
  await expect(register()).rejects.toMatchObject({ code: "upgrade-pending" });

  const file = join(folder, "with-token.jsonl");
  const token = { type: "token", record: { v: 1, name: "a", role: "prover", sha256: "a".repeat(64) } };
  writeFileSync(
    file,
    [exportIn(folder).split("\n")[0], JSON.stringify(token), '{"type":"end","lines":3}'].join("\n"),
  );
  await expect(cli("import", file)).rejects.toThrow(
    "Run `troika cluster finalize`, and then repeat the import",
  );

  await cluster.finalize();
  expect((await cli("import", file)).output).toContain("All 3 lines are imported");
  await register();
  for (const _ of [1, 2]) expect((await cli("backup", folder)).errors).toBe("");
});

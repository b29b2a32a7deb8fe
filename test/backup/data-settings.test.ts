/** Tests that an import can't expose or delete data that the old cluster's settings protected. */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { addWork, exportIn, newCluster, newDirectory } from "./support.ts";

const PROTECTIVE = { TENANTS: "separate", RETENTION_MS: "7776000000", OPERATION_TTL_MS: "7776000000" };

test("an import refuses a cluster that shares more or keeps less, before it writes anything", async () => {
  const [old, directory] = [await newCluster(PROTECTIVE), newDirectory()];
  const { task_id } = await addWork(old.client, "private");
  await old.cli("backup", directory);

  const weaker = await newCluster({ EVENT_RETENTION: "100" });
  for (const path of [directory, join(directory, "backup.jsonl")])
    await expect(weaker.cli("import", path)).rejects.toThrow(
      "set TENANTS to separate, set RETENTION_MS to 7776000000, remove EVENT_RETENTION and set OPERATION_TTL_MS to 7776000000",
    );
  await expect(weaker.client.cluster.import(old.client.cluster.export())).rejects.toMatchObject({
    code: "import-invalid",
    message: expect.stringContaining("set TENANTS to separate"),
  });
  expect([weaker.bucket.objects.size, (await weaker.client.tasks.list()).items]).toEqual([0, []]);
  expect((await weaker.cli("import", directory, "--files-only")).output).toContain("Checked 0 files");

  const stronger = await newCluster({ ...PROTECTIVE, RETENTION_MS: "10000000000" });
  expect((await stronger.cli("import", directory)).errors).toBe("");
  expect((await stronger.client.tasks.get(task_id)).status).toBe("pending");

  const bare = join(directory, "bare.jsonl");
  writeFileSync(bare, exportIn(directory));
  await expect(weaker.cli("import", bare, "--accept-settings")).rejects.toThrow("set TENANTS to separate");
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const [, refusal] = await Promise.allSettled([
    writeFile(pipe, exportIn(directory)),
    weaker.cli("import", pipe),
  ]);
  expect(refusal).toHaveProperty("reason.message", expect.stringContaining("set TENANTS to separate"));

  writeFileSync(bare, exportIn(directory).replace(/,"settings":\{.*?\}/, ""));
  await expect(weaker.cli("import", bare)).rejects.toThrow(
    /more than 7 days ago .*only 100 events .*read each other's records.*--accept-settings/,
  );
  expect((await weaker.client.tasks.list()).items).toEqual([]);
  await weaker.cli("import", bare, "--accept-settings");
  expect((await weaker.client.tasks.get(task_id)).status).toBe("pending");
});

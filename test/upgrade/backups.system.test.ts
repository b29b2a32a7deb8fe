/**
 * Tests backups, imports and retired circuits in a cluster that was upgraded from 0.7.0 to 0.9.0 but never
 * finalized.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CIRCUITS_MAX } from "../../src/state-machine/apply/circuits.ts";
import { exportIn, newDirectory } from "../backup/support.ts";
import { troika } from "../cli/in-process.ts";
import { BEFORE_STORED_TOKENS } from "../release/releases.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

async function upgraded() {
  const bucket = await startMemoryBucket();
  const workerd = await startOlder(BEFORE_STORED_TOKENS, bucket.variables, "0.9.0");
  onTestFinished(() => workerd.close().finally(() => bucket.close()));
  const group = new ClusterController(workerd.url);
  await group.ready();
  for (const name of REPLICAS) {
    await fetch(`${workerd.url}/upgrade/${name}`, { method: "POST" });
    await group.fault(name, { action: "reset" });
    await expect.poll(async () => (await group.client.health(name)).raft.rules).toBeDefined();
    await group.ready();
  }
  return { workerd, group };
}

test("new features are rejected until the upgrade is finalized, but backups work", async () => {
  const { workerd, group } = await upgraded();
  const [{ circuits, cluster }, directory] = [group.client, newDirectory()];
  const cli = (...args: readonly string[]) => troika(...args, "--url", workerd.url);
  expect((await cli("backup", directory)).errors).toBe("");
  const register = () => circuits.put("blocks", { system: "risc0", image_id: `0x${"11".repeat(32)}` });
  await register();
  await circuits.retire("blocks");
  await expect(register()).rejects.toMatchObject({ code: "upgrade-pending" });

  const file = join(directory, "with-token.jsonl");
  const token = { type: "token", record: { v: 1, name: "a", role: "prover", sha256: "a".repeat(64) } };
  writeFileSync(
    file,
    [exportIn(directory).split("\n")[0], JSON.stringify(token), '{"type":"end","lines":3}'].join("\n"),
  );
  await expect(cli("import", file)).rejects.toThrow(
    "Run `troika cluster finalize`, and then rerun the import",
  );

  for (const name of REPLICAS) await switchCode(workerd.url, group.client, name);
  await cluster.finalize();
  expect((await cli("import", file)).output).toContain("Imported all 3 lines");
  await register();
  for (const _ of [1, 2]) expect((await cli("backup", directory)).errors).toBe("");
});

test("re-registering a retired circuit suggests finalizing only if that would make it succeed", async () => {
  const { circuits, files } = (await upgraded()).group.client;
  const key = await files.upload(new Uint8Array(1));
  const put = (name: string, artifacts = {}) => circuits.put(name, { system: "external", artifacts });
  await Promise.all([put("keyed", { key }), put("plain")]);
  for (const name of ["keyed", "plain"]) await circuits.retire(name);
  await expect.poll(async () => (await files.list()).items).toEqual([]);
  await expect.soft(put("keyed", { key })).rejects.toMatchObject({ code: "file-not-found" });
  await expect.soft(put("keyed")).rejects.toMatchObject({ code: "circuit-exists" });
  for (let first = 0; first < CIRCUITS_MAX; first += 50)
    await Promise.all(Array.from({ length: 50 }, (_, nth) => put(`other-${first + nth}`)));
  await expect.soft(put("plain")).rejects.toMatchObject({ code: "circuit-limit" });
  await circuits.retire("other-0");
  await expect(put("plain")).rejects.toMatchObject({ code: "upgrade-pending" });
});

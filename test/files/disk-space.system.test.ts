/** Tests a disk store that shares a 60 MB file system with the Raft log. Mounting it requires root. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { serveDiskStore } from "../../cli/disk-store/server.ts";
import { createClient } from "../../src/client/index.ts";
import { startCluster } from "../cluster/harness.ts";
import { hashOfStored, seededBytes, sha256Of, TROIKA_TOKENS } from "./support.ts";

const FULL = { code: "file-limit", message: expect.stringMatching(/disk .* too full.*free up disk space/) };

test("uploads leave disk space for results and the log, and the cluster reports when it is rejecting them", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "troika-room-"));
  context.onTestFinished(() => rmSync(directory, { recursive: true }));
  const { status } = spawnSync("mount", ["-t", "tmpfs", "-o", "size=60000000", "none", directory]);
  context.skip(status !== 0, "this user may not mount a disk");
  context.onTestFinished(() => void execFileSync("umount", ["--lazy", directory]));
  const free = () => statfsSync(directory).bavail * statfsSync(directory).bsize;
  mkdirSync(join(directory, "store"));
  const disk = await serveDiskStore(join(directory, "store"));
  context.onTestFinished(disk.close);
  const cluster = await startCluster({
    directory,
    variables: { ...disk.variables, REPLICAS: "1", TROIKA_TOKENS },
  });
  context.onTestFinished(() => cluster.stop());
  const [ann, gpu] = [
    createClient({ url: cluster.url, token: "ann" }),
    createClient({ url: cluster.url, token: "gpu" }),
  ];

  await expect(ann.files.upload(new Uint8Array(55e6))).rejects.toMatchObject(FULL);
  expect([(await ann.files.list()).items, free() > 55e6]).toEqual([[], true]);

  // Each of these files fits when its upload starts, but together they don't.
  const send = (method: string, path: string, body: string | Uint8Array) =>
    fetch(`${cluster.url}/api/v1/files${path}`, { method, body, headers: { authorization: "Bearer ann" } });
  const ids: string[] = [];
  for (let nth = 0; nth < 8; nth++) {
    const opened = await send("POST", "", JSON.stringify({ sha256: sha256Of(`${nth}`), bytes: 8e6 }));
    ids.push(((await opened.json()) as { file_id: string }).file_id);
  }
  const responses = await Promise.all(ids.map((id) => send("PUT", `/${id}/parts/0`, new Uint8Array(8e6))));
  expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([200, 409]));
  expect(await responses.find(({ ok }) => !ok)?.text()).toContain("too full");
  expect(free()).toBeGreaterThan(8.5e6);

  writeFileSync(join(directory, "foreign"), Buffer.alloc(free() - 8.5e6));
  const bytes = seededBytes("room", 1e6);
  await expect(ann.files.upload(bytes)).rejects.toMatchObject(FULL);
  expect(await hashOfStored(gpu, (await gpu.files.upload(bytes)).file_id)).toBe(sha256Of(bytes));
  await expect(gpu.files.upload(new Uint8Array(3e6))).rejects.toMatchObject(FULL);
  for (const { refusals } of [await ann.cluster.get(), await ann.overview()])
    expect(refusals).toEqual([expect.stringContaining("too full")]);

  for (const id of ids) await ann.files.delete(id);
  await expect.poll(async () => (await ann.cluster.get()).refusals).toBeUndefined();
  await ann.files.upload(bytes);
});

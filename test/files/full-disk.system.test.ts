/** Tests a local cluster's file store on a 20 MB file system. Mounting it requires root. */
import { execFileSync, spawnSync } from "node:child_process";
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, type TestContext, test } from "vitest";
import { openLocalProxy } from "../../cli/local-cluster/local-proxy.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { hashOfStored, seededBytes, sha256Of } from "./support.ts";

/** Starts a cluster whose store has only 3 MB free until `makeRoom` is called. */
async function nearlyFull(context: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "troika-full-store-"));
  context.onTestFinished(() => rmSync(directory, { recursive: true }));
  const disk = join(directory, "r2");
  mkdirSync(disk);
  const { status } = spawnSync("mount", ["-t", "tmpfs", "-o", "size=20000000", "none", disk]);
  context.skip(status !== 0, "this user may not mount a disk");
  context.onTestFinished(() => void execFileSync("umount", ["--lazy", disk]));
  const cluster = await startCluster({ directory });
  context.onTestFinished(() => cluster.stop());
  await ready(cluster);
  await createClient({ url: cluster.url }).files.upload(seededBytes("small", 1_000));
  const foreign = join(disk, "foreign");
  writeFileSync(foreign, Buffer.alloc(17e6));
  return { url: cluster.url, disk, makeRoom: () => rmSync(foreign) };
}

const bytes = seededBytes("large", 8e6);

async function expectFailureThenSuccess(client: Client, code: string, makeRoom: () => void): Promise<void> {
  const upload = client.files.upload(bytes, { signal: AbortSignal.timeout(30_000) });
  await expect(upload).rejects.toMatchObject({ code, message: expect.stringMatching(/disk .*full/) });
  makeRoom();
  const { file_id } = await client.files.upload(bytes);
  expect(await hashOfStored(client, file_id)).toBe(sha256Of(bytes));
}

describe.concurrent("on a full disk, an upload fails within 30 s with the cause, and can be retried", () => {
  test("when the local proxy detects the lack of disk space", async (context) => {
    const { url, disk, makeRoom } = await nearlyFull(context);
    const runtimePorts = [Number(new URL(url).port)];
    const proxy = await openLocalProxy({ port: 0, runtimePorts, secret: "unused", state: disk });
    context.onTestFinished(proxy.close);
    await expectFailureThenSuccess(
      createClient({ url: `http://127.0.0.1:${proxy.port}` }),
      "file-limit",
      makeRoom,
    );
  });

  test("when each part would fit, but the concurrent parts together don't", async (context) => {
    const { url, disk, makeRoom } = await nearlyFull(context);
    makeRoom();
    const runtimePorts = [Number(new URL(url).port)];
    const proxy = await openLocalProxy({ port: 0, runtimePorts, secret: "unused", state: disk });
    context.onTestFinished(proxy.close);
    const client = createClient({ url: `http://127.0.0.1:${proxy.port}`, retry_for_ms: 0 });
    const upload = client.files.upload(seededBytes("four parts", 32e6), {
      signal: AbortSignal.timeout(30_000),
    });
    await expect(upload).rejects.toMatchObject({ code: "file-limit" });
    const { bavail, bsize } = statfsSync(disk);
    expect(bavail * bsize).toBeGreaterThan(2e6);
  });

  test("when there is no space even for the log entry that starts the upload", async (context) => {
    const { url, disk, makeRoom } = await nearlyFull(context);
    expect(() => appendFileSync(join(disk, "foreign"), Buffer.alloc(4e6))).toThrow("ENOSPC");
    const runtimePorts = [Number(new URL(url).port)];
    const proxy = await openLocalProxy({ port: 0, runtimePorts, secret: "unused", state: disk });
    context.onTestFinished(proxy.close);
    const local = `http://127.0.0.1:${proxy.port}`;
    // Under `troika start`, the replicas share this disk and couldn't respond, so the proxy has to reject the
    // request.
    const body = JSON.stringify({ sha256: sha256Of(bytes), bytes: bytes.length });
    const opened = await fetch(`${local}/api/v1/files`, { method: "POST", body });
    expect(await opened.json()).toMatchObject({ code: "file-limit" });
    await expectFailureThenSuccess(createClient({ url: local }), "file-limit", makeRoom);
  });

  test("when the disk fills up while the store is writing", async (context) => {
    const { url, makeRoom } = await nearlyFull(context);
    await expectFailureThenSuccess(createClient({ url, retry_for_ms: 0 }), "store-failed", makeRoom);
  });
});

/**
 * Tests the local cluster's upload shortcut, in which the proxy holds a part's bytes and passes them directly
 * to the disk store.
 */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { scratchDirectory } from "../../cli/disk-store/objects.ts";
import { serveDiskStore } from "../../cli/disk-store/server.ts";
import { SpaceGuard } from "../../cli/disk-store/space-guard.ts";
import { openLocalProxy } from "../../cli/local-cluster/local-proxy.ts";
import { createClient } from "../../src/client/index.ts";
import { StoreFull } from "../../src/files/store.ts";
import { eventually, startCluster } from "../cluster/harness.ts";
import { hashOfStored, seededBytes, sha256Of, TROIKA_TOKENS } from "./support.ts";

const secret = crypto.randomUUID();
const bytes = seededBytes("held", 5e6);

async function behindProxy(usesDisk: boolean) {
  const directory = mkdtempSync(join(tmpdir(), "troika held-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const { variables, held, close } = await serveDiskStore(directory, 0);
  onTestFinished(close);
  const cluster = await startCluster({
    variables: { ...(usesDisk && variables), REPLICAS: "1", LAUNCHER_SECRET: secret, TROIKA_TOKENS },
    proxied: !usesDisk,
  });
  onTestFinished(() => cluster.stop());
  const proxy = await openLocalProxy({
    port: 0,
    runtimePorts: [Number(new URL(cluster.url).port)],
    secret,
    held,
  });
  onTestFinished(proxy.close);
  const url = `http://127.0.0.1:${proxy.port}`;
  const client = createClient({ url, token: "ann" });
  await client.files.list();
  return { folder: directory, held, url, client };
}

test("a held part is stored only if the router accepts it, there is enough space, and it arrives in full", async () => {
  const { folder, held, url, client } = await behindProxy(true);
  const headers = { authorization: "Bearer ann" };
  const body = JSON.stringify({ sha256: sha256Of(bytes), bytes: bytes.length });
  const opened = await fetch(`${url}/api/v1/files`, { method: "POST", headers, body });
  const { file_id } = (await opened.json()) as { readonly file_id: string };
  const part = `${url}/api/v1/files/${file_id}/parts/0`;
  const put = async (more: RequestInit) =>
    (await fetch(part, { method: "PUT", headers, body: bytes, ...more })).json();

  expect(await put({ headers: {} })).toMatchObject({ status: 401 });
  expect(await put({ body: bytes.subarray(1) })).toMatchObject({ code: "invalid-request" });
  const room = vi.spyOn(SpaceGuard.prototype, "use").mockRejectedValueOnce(new StoreFull("it is full"));
  onTestFinished(() => room.mockRestore());
  expect(await put({})).toMatchObject({ code: "file-limit" });
  expect(room.mock.lastCall?.[0]).toBe(bytes.length);

  const cut = request(part, { method: "PUT", headers: { ...headers, "content-length": bytes.length } });
  cut.on("error", () => undefined).write("a");
  await eventually("the part has begun", async () => readdirSync(scratchDirectory(folder)).length === 1);
  cut.destroy();
  await eventually("the store is empty", async () => readdirSync(folder, { recursive: true }).length === 1);

  const take = vi.spyOn(held, "take");
  await client.files.upload(bytes);
  expect(take).toHaveBeenCalled();
  expect(await hashOfStored(client, file_id)).toBe(sha256Of(bytes));
});

test("the proxy forwards the bytes to a Worker that doesn't use the disk store", async () => {
  const { client } = await behindProxy(false);
  const { file_id } = await client.files.upload(bytes);
  expect(await hashOfStored(client, file_id)).toBe(sha256Of(bytes));
});

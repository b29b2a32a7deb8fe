/** Tests what a cluster reports when its disk store's directory disappears. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { serveDiskStore } from "../../cli/disk-store/server.ts";
import { createClient } from "../../src/client/index.ts";
import { ClusterController } from "../support/cluster-controller.ts";
import { startWorkerd } from "../support/workerd.ts";

test("uploads that fail before their first part make the store a finding", async () => {
  const root = mkdtempSync(join(tmpdir(), "troika-lost-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const directory = join(root, "store");
  mkdirSync(directory);
  const disk = await serveDiskStore(directory, 0);
  onTestFinished(() => disk.close());
  const workerd = await startWorkerd(disk.variables);
  onTestFinished(workerd.close);
  await new ClusterController(workerd.url).ready();
  const client = createClient({ url: workerd.url, retry_for_ms: 0 });
  await client.files.upload(Buffer.from("before"));

  rmSync(directory, { recursive: true });
  async function metricAfterUpload(): Promise<string | undefined> {
    await expect(client.files.upload(Buffer.from("after"))).rejects.toMatchObject({ code: "store-failed" });
    return /^troika_file_store_up\S* (\d)$/m.exec(await client.metrics())?.[1];
  }
  await expect.poll(metricAfterUpload, { timeout: 40_000, interval: 1_000 }).toBe("0");
  expect((await client.overview()).findings).toMatchObject([{ code: "file-store-failing", urgent: true }]);
}, 90_000);

/** Uploads one file for each of 100,000 tasks on a real cluster, and sends every task twice. */
import { expect, onTestFinished, test } from "vitest";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { sha256Of } from "./support.ts";

const TASKS = 100_000;
const BATCH = 500;
const CONCURRENCY = 50;

test("100,000 resent tasks end exactly their own holds on one file", { timeout: 3_600_000 }, async () => {
  const bucket = await startMemoryBucket();
  const cluster = await startCluster({ variables: { REPLICAS: "1", ...bucket.variables } });
  onTestFinished(async () => {
    await cluster.stop();
    bucket.close();
  });
  await ready(cluster);
  const { circuits, files, tasks } = createClient({ url: cluster.url, retry_for_ms: 120_000 });
  await circuits.put("job", { system: "external" });
  const upload = () => files.upload(new Blob(["key"]), { sha256: sha256Of("key") });
  const listed = async () => (await files.list()).items;
  const unused = await upload();
  const uploads: StoredFile[] = [];
  while (uploads.length < TASKS)
    uploads.push(...(await Promise.all(Array.from({ length: CONCURRENCY }, upload))));
  expect(await listed()).toMatchObject([{ holds: TASKS + 1 }]);

  const requests = uploads.map((data, n) => ({ circuit: "job", input: { n }, files: { data } }));
  for (let start = 0; start < TASKS; start += BATCH)
    for (const expected of ["pending", "cached"]) {
      const { items } = await tasks.batch(requests.slice(start, start + BATCH));
      expect(new Set(items.map((item) => ("problem" in item ? item.problem.code : item.status)))).toEqual(
        new Set([expected]),
      );
    }
  expect(await listed()).toMatchObject([{ holds: 1, task_count: TASKS }]);

  for (const action of ["cancel", "delete"]) await troika(action, "--circuit", "job", "--url", cluster.url);
  expect(await listed()).toMatchObject([{ holds: 1, task_count: 0 }]);
  await files.release(unused);
  await expect.poll(() => bucket.objects.size, { timeout: 60_000 }).toBe(0);
});

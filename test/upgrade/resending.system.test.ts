/** Tests resending a proved task whose file is erased, through an upgrade from 0.14.0 and a rollback. */
import { expect, onTestFinished, test } from "vitest";
import { troika } from "../cli/in-process.ts";
import { registerAndPull } from "../files/support.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

test("a proved task whose file is erased is recognized once the upgrade is finalized", async () => {
  const bucket = await startMemoryBucket();
  onTestFinished(() => bucket.close());
  const { url, close } = await startOlder("0.14.0", { ...bucket.variables, LEASE_MS: "3600000" });
  onTestFinished(close);
  const group = new ClusterController(url);
  const { client } = group;
  const run = async (code: "old" | "new") => {
    for (const name of REPLICAS) {
      await switchCode(url, client, name, code);
      await group.ready();
    }
  };
  await group.ready();
  await client.circuits.put("job", { system: "external" });
  const data = await client.files.upload(new Blob(["private"]));
  const send = () => client.tasks.submit("job", { files: { data } });
  const { task_id } = await send();
  const lease = await registerAndPull(client, "job");
  const { file_id } = await client.files.upload(new Blob(["result"]));
  await client.workers.complete(String(lease?.lease_id), { worker_id: "job", proof: { file_id } });

  for (const code of ["new", "old", "new"] as const) {
    await run(code);
    await expect(send(), code).rejects.toMatchObject({ code: "file-not-found" });
  }
  await troika("cluster", "finalize", "--url", url);
  expect(await send()).toMatchObject({ status: "cached", task_id });
  const withoutHash = client.tasks.submit("job", { files: { data: { file_id: data.file_id } } });
  await expect(withoutHash).rejects.toMatchObject({ code: "file-not-found" });
});

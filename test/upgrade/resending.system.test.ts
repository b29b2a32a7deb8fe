/** Tests resending a proved task whose file is erased, through an upgrade from 0.14.0. */
import { expect, onTestFinished, test } from "vitest";
import { registerAndPull } from "../files/support.ts";
import { ClusterController } from "../support/cluster-controller.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { startOlder, switchAll } from "./older-replicas.ts";

test("a proved task whose file is erased is recognized after an upgrade", async () => {
  const bucket = await startMemoryBucket();
  onTestFinished(() => bucket.close());
  const workerd = await startOlder("0.14.0", { ...bucket.variables, LEASE_MS: "3600000" });
  onTestFinished(workerd.close);
  const group = new ClusterController(workerd.url);
  const { client } = group;
  await group.ready();
  await client.circuits.put("job", { system: "external" });
  const data = await client.files.upload(new Blob(["private"]));
  const send = () => client.tasks.submit("job", { files: { data } });
  const { task_id } = await send();
  const lease = await registerAndPull(client, "job");
  const { file_id } = await client.files.upload(new Blob(["result"]));
  await client.workers.complete(String(lease?.lease_id), { worker_id: "job", proof: { file_id } });

  await expect(send()).rejects.toMatchObject({ code: "file-not-found" });
  await switchAll(workerd);
  expect(await send()).toMatchObject({ status: "cached", task_id });
  const withoutHash = client.tasks.submit("job", { files: { data: { file_id: data.file_id } } });
  await expect(withoutHash).rejects.toMatchObject({ code: "file-not-found" });
});

/** Release 0.18.0 can't import a task that is sealed to a post-quantum key, so such tasks wait for `finalize`. */
import { generateHybridIdentity, identityToRecipient } from "age-encryption";
import { expect, onTestFinished, test } from "vitest";
import { seal } from "../../src/client/sealed.ts";
import { troika } from "../cli/in-process.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

test("a pool can register a post-quantum key immediately, but tasks can use it only after finalizing", async () => {
  const bucket = await startMemoryBucket();
  onTestFinished(() => bucket.close());
  const { url, close } = await startOlder("0.18.0", { ...bucket.variables, LEASE_MS: "3600000" });
  onTestFinished(close);
  const group = new ClusterController(url);
  const { circuits, tasks, workers } = group.client;
  await group.ready();
  const recipient = await identityToRecipient(await generateHybridIdentity());
  const { vk_hash } = await circuits.put("echo", { system: "external" });
  const worker = { worker_id: "w", boot_id: "b", max_concurrent_tasks: 1, capabilities: ["files"] };
  await workers.register({ ...worker, circuits: [{ name: "echo", vk_hash }], recipients: [recipient] });
  for (const name of REPLICAS) {
    await switchCode(url, group.client, name);
    await group.ready();
  }

  const body = await seal("echo", {}, { recipient });
  const pending = {
    code: "upgrade-pending",
    message: expect.stringMatching(/post-quantum.*troika cluster finalize/),
  };
  await expect(tasks.submit("echo", body)).rejects.toMatchObject(pending);
  await expect(tasks.batch([{ ...body, circuit: "echo" }])).rejects.toMatchObject(pending);

  await troika("cluster", "finalize", "--url", url);
  const { task_id } = await tasks.submit("echo", body);
  expect(await workers.pull("w", { boot_id: "b", max: 1, wait: 5 })).toMatchObject([{ task_id }]);
}, 120_000);

/** Tests the budget for large bodies on real workerd, with uploads that are slow or are abandoned. */
import { connect, type Socket } from "node:net";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { BODY_LIMITS } from "../../src/config/memory.ts";
import { untilReady } from "../support/troika.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";

let workerd: Workerd;
let client: Client;
beforeAll(async () => {
  workerd = await startWorkerd({ BENCH: "on", REPLICAS: "1", LEASE_MS: "3600000" });
  await untilReady(workerd.url);
  client = createClient({ url: workerd.url, retry_for_ms: 60_000 });
});
afterAll(() => workerd.close());

/** Sends nearly all of a batch that takes half the budget, and then one byte at a time. */
async function slowUpload(): Promise<Socket> {
  const { hostname, port } = new URL(workerd.url);
  const socket = connect(Number(port), hostname);
  const bytes = BODY_LIMITS.received / 2;
  const head = `POST /api/v1/operations HTTP/1.1\r\nhost: ${hostname}\r\ncontent-length: ${bytes}\r\n\r\n`;
  await new Promise((resolve) => socket.write(head + " ".repeat(bytes - 1_000), resolve));
  const trickling = setInterval(() => socket.writable && socket.write(" "), 200);
  onTestFinished(() => {
    clearInterval(trickling);
    socket.destroy();
  });
  return socket;
}

async function post(path: string, body: object, bytes = 0): Promise<Response> {
  return fetch(`${workerd.url}${path}`, { method: "POST", body: JSON.stringify(body).padEnd(bytes) });
}

it("slow uploads keep out neither small requests nor completions, and free the budget when they disconnect", async () => {
  const { vk_hash } = await client.circuits.get("noop");
  const worker = { worker_id: "worker", boot_id: "boot" };
  await post("/api/v1/workers", {
    ...worker,
    max_concurrent_tasks: 1,
    circuits: [{ name: "noop", vk_hash }],
  });
  const sockets = [await slowUpload(), await slowUpload()];
  const submit = async (bytes: number) => (await post("/api/v1/tasks/noop", { data: "a" }, bytes)).status;
  await expect.poll(() => submit(100_000), { timeout: 60_000 }).toBe(503);
  expect(await submit(0)).toBeLessThan(300);

  const pulled = await post("/api/v1/workers/worker/pull", { boot_id: "boot", max: 1 });
  const { leases } = (await pulled.json()) as { leases: [{ lease_id: string; public_inputs: string[] }] };
  const [{ lease_id, public_inputs }] = leases;
  const completion = { worker_id: "worker", proof: {}, public_inputs };
  expect((await post(`/api/v1/leases/${lease_id}/complete`, completion, 600_000)).status).toBe(200);

  for (const socket of sockets) socket.destroy();
  const payload = "x".repeat(10_000);
  const items = Array.from({ length: 500 }, (_, nth) => ({ operation_id: `id-${nth}`, type: "t", payload }));
  expect((await client.operations.batch(items)).items.filter((item) => "log_index" in item)).toHaveLength(
    500,
  );
}, 120_000);

it("a full batch doesn't wait for requests that are sleeping", async () => {
  const submit = async (): Promise<readonly unknown[]> => {
    const items = Array.from({ length: 500 }, () => ({
      circuit: "noop",
      input: { data: crypto.randomUUID() },
    }));
    const batch = (await (await post("/api/v1/tasks/batch", { items })).json()) as {
      items: { task_id: string }[];
    };
    return batch.items.map((item) => item.task_id);
  };
  const ids = (await Promise.all(Array.from({ length: 10 }, submit))).flat();
  let ended = 0;
  const waits = Array.from({ length: 6 }, () =>
    post("/api/v1/tasks/batch/wait", { task_ids: ids }).finally(() => ended++),
  );
  // A wait with as many IDs takes as long to reach the replica.
  await post("/api/v1/tasks/batch/wait", { task_ids: ids, wait: 1 });
  const items = [{ operation_id: "padded", type: "t", payload: 1 }];
  expect([(await post("/api/v1/operations", { items }, 5 * 2 ** 20)).status, ended]).toEqual([200, 0]);
  await post(`/api/v1/tasks/${ids[0]}/cancel`, {});
  for (const wait of waits) expect(await (await wait).json()).toMatchObject({ ended: [{ task_id: ids[0] }] });
}, 120_000);

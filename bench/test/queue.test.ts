/**
 * Checks that the PostgreSQL queue is a fair baseline: it must persist everything that a real task queue
 * would, on at least two of its three disks.
 */

import { afterAll, beforeAll, expect, test } from "vitest";
import { type Http, HttpError, httpTo } from "../../test/support/generator.ts";
import { pg } from "../peers/clients.ts";
import { postgresMissing } from "../peers/postgres.ts";
import { type Queue, startQueue } from "../peers/queue.ts";
import { runLifecycles, submitBatch } from "../workloads.ts";

interface Leases {
  readonly leases: readonly {
    readonly lease_id: string;
    readonly task_id: string;
    readonly input: unknown;
  }[];
}

const missing = postgresMissing();
let queue: Queue;
let http: Http;

beforeAll(async () => {
  if (missing !== undefined) return;
  queue = await startQueue();
  http = httpTo(queue.url, 16);
});

afterAll(async () => {
  await http?.close();
  await queue?.close();
});

const pull = (worker: string, max: number, wait = 0) =>
  http.post<Leases>(`/api/v1/workers/${worker}/pull`, { max, wait });

const complete = (leaseId: string, next?: { readonly max: number }) =>
  http.post<Leases>(`/api/v1/leases/${leaseId}/complete`, { worker_id: "a", proof: { pi: 3 }, next });

async function query(text: string, values: readonly unknown[] = []) {
  const { Client } = pg();
  const client = new Client(queue.database);
  await client.connect();
  try {
    return (await client.query(text, [...values])).rows;
  } finally {
    await client.end();
  }
}

test("a commit waits for fsync on the primary and one of the two standbys", async ({ skip }) => {
  if (missing !== undefined) skip(missing);
  const rows = await query(`SELECT current_setting('fsync') AS fsync,
    current_setting('synchronous_commit') AS commit, current_setting('synchronous_standby_names') AS standbys,
    (SELECT array_agg(sync_state) FROM pg_stat_replication) AS states`);
  const standbys = "ANY 1 (standby_1, standby_2)";
  expect(rows).toEqual([{ fsync: "on", commit: "on", standbys, states: ["quorum", "quorum"] }]);
});

test("a task is leased once, completed once, and keeps its result", async ({ skip }) => {
  if (missing !== undefined) skip(missing);
  await http.post("/api/v1/tasks/noop", { data: "first" });
  await http.post("/api/v1/tasks/noop", { data: "second" });
  const [first] = (await pull("a", 1)).leases;
  expect(first).toMatchObject({ input: { data: "first" } });
  const [second] = (await complete(first?.lease_id ?? "", { max: 1 })).leases;
  expect(second).toMatchObject({ input: { data: "second" } });
  expect((await pull("b", 1)).leases).toEqual([]);
  await expect(complete(first?.lease_id ?? "")).rejects.toMatchObject({ status: 409 });
  expect(await http.get(`/api/v1/tasks/${first?.task_id}`)).toMatchObject({
    ...{ status: "completed", worker_id: "a", attempt: 1, result: { proof: { pi: 3 } } },
  });
  expect(await http.get(`/api/v1/tasks/${second?.task_id}`)).toMatchObject({ status: "leased", attempt: 1 });

  // Once the lease expires, another worker gets the task, and the original worker can no longer complete it.
  await query("UPDATE tasks SET leased_until = now() WHERE id = $1", [second?.task_id]);
  const [again] = (await pull("b", 1, 30)).leases;
  expect(again?.task_id).toBe(second?.task_id);
  await expect(complete(second?.lease_id ?? "")).rejects.toThrow(HttpError);
  await complete(again?.lease_id ?? "");
});

test("the benchmark workload completes every task that it submits", async ({ skip }) => {
  if (missing !== undefined) skip(missing);
  await submitBatch(http, 100)(0);
  const { leases } = await pull("a", 100);
  expect(leases).toHaveLength(100);
  for (const { lease_id } of leases) await complete(lease_id);

  const options = {
    provers: 2,
    slots: 3,
    seconds: 0.5,
    warmup_seconds: 0,
    vk_hash: "",
    batch: 10,
    queue: 20,
  };
  const { lives } = await runLifecycles(http, options);
  expect(lives).toBeGreaterThan(0);
  expect(lives % 10).toBe(0);
  expect((await pull("a", 1)).leases).toEqual([]);
});

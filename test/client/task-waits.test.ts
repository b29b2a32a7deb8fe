/** Tests `tasks.waitMany` and its route on a real cluster. The tests finish tasks by canceling them. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { WAITED_TASKS_MAX } from "../../src/api/constants.ts";
import type { EndedTasks } from "../../src/api/tasks.ts";
import { type Client, createClient, type EndedTask } from "../../src/client/index.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { errorOf, respondWith, respondWithError, scriptedServer } from "./scripted-server.ts";

const PATH = "/api/v1/tasks/batch/wait";
const UNKNOWN = "00000000-0000-4000-8000-000000000000";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { BENCH: "on" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());

let unique = 0;

async function submit(count: number): Promise<string[]> {
  const items = Array.from({ length: count }, () => ({ circuit: "noop", input: { data: `${unique++}` } }));
  return (await client.tasks.batch(items)).items.flatMap((item) => ("task_id" in item ? item.task_id : []));
}

async function all(tasks: AsyncIterable<EndedTask>, into: EndedTask[] = []): Promise<EndedTask[]> {
  for await (const task of tasks) into.push(task);
  return into;
}

test("the batch wait route returns the first task that finishes, in the same format as a GET of that task", async () => {
  const taskIds = await submit(3);
  const [, second = ""] = taskIds;
  expect((await cluster.post(PATH, { task_ids: taskIds, wait: 0.05 })).body).toMatchObject({
    ended: [],
    not_found: [],
  });
  const waiting = cluster.post<EndedTasks>(PATH, { task_ids: [...taskIds, second.toUpperCase()] });
  await client.tasks.cancel(second);
  const { success: _, request_id: _r, ...task } = await client.tasks.get(second);
  expect((await waiting).body).toMatchObject({ ended: [task], not_found: [], more: false });
});

test.each([[[]], [["t"]], [Array(WAITED_TASKS_MAX + 1).fill(UNKNOWN)]])(
  "an empty, malformed or oversized ID list is rejected (%#)",
  async (taskIds) => {
    const { status, body } = await cluster.post(PATH, { task_ids: taskIds });
    expect([status, body.detail]).toEqual([400, expect.stringContaining("task_ids")]);
  },
);

test("each task is yielded once, even across several responses and with unknown IDs", async () => {
  const taskIds = [...(await submit(300)), ...(await submit(300))];
  await client.tasks.bulk({ action: "cancel", filter: { circuit: "noop" } });
  expect((await cluster.post<EndedTasks>(PATH, { task_ids: taskIds })).body.more).toBe(true);
  const tasks = await all(client.tasks.waitMany([...taskIds, UNKNOWN, ...taskIds]));
  expect(tasks.map(({ task_id, status }) => [task_id, status])).toEqual([
    ...taskIds.map((taskId) => [taskId, "cancelled"]),
    [UNKNOWN, "not-found"],
  ]);
});

test("waitMany uses at most four connections for streamed IDs, and misses no task when the leader stops", async () => {
  let [open, openMax, requests] = [0, 0, 0];
  const counting = createClient({
    url: cluster.url,
    async fetch(input, init) {
      requests++;
      openMax = Math.max(openMax, ++open);
      return fetch(input, init).finally(() => open--);
    },
  });
  const taskIds = await submit(8);
  async function* slowly(): AsyncGenerator<string> {
    for (const [at, taskId] of taskIds.entries()) {
      yield taskId;
      if (at < 4) await eventually("another request is sent", async () => requests > at);
    }
  }
  const tasks: EndedTask[] = [];
  const done = all(counting.tasks.waitMany(slowly()), tasks);
  const last = taskIds.at(-1) ?? "";
  await client.tasks.cancel(last);
  await eventually("a task is yielded", async () => tasks.length > 0);
  expect(tasks).toMatchObject([{ task_id: last }]);
  const leader = (await client.cluster.get()).leader ?? "";
  await cluster.fault(leader, "stop");
  for (const taskId of taskIds) await client.tasks.cancel(taskId);
  await done;
  await cluster.fault(leader, "start");
  expect(tasks.map(({ task_id }) => task_id).sort()).toEqual(taskIds.toSorted());
  expect(openMax).toBe(4);
});

test("waitMany throws if its ID source fails or it is aborted, and returns immediately for an empty list", async () => {
  const taskIds = await submit(1);
  function* broken(): Generator<string> {
    yield* taskIds;
    throw new Error("the source broke");
  }
  await expect(all(client.tasks.waitMany(broken()))).rejects.toThrow("the source broke");
  const signal = AbortSignal.timeout(50);
  await expect(all(client.tasks.waitMany(taskIds, { signal }))).rejects.toMatchObject({
    name: "TimeoutError",
  });
  expect(await all(client.tasks.waitMany([]))).toEqual([]);
});

test("a wait retries while the cluster is overloaded, unless the caller limits retries", async () => {
  const busy = respondWithError(503, "overloaded", true, { "retry-after": "0" });
  const { url } = await scriptedServer(busy, busy, respondWith(200, { task_id: "t", status: "completed" }));
  const { tasks } = createClient({ url, retry_for_ms: 0 });
  expect((await errorOf(tasks.wait(UNKNOWN, { retry_for_ms: 0 }))).code).toBe("overloaded");
  expect((await tasks.wait(UNKNOWN)).status).toBe("completed");
});

test("a failed long poll is retried even if it ran for longer than retry_for_ms", async () => {
  const late = (response: Parameters<ReturnType<typeof respondWithError>>[0]) =>
    void setTimeout(respondWithError(503, "no-leader", true), 300, response);
  const { url } = await scriptedServer(late, respondWith(200, { task_id: "t", status: "completed" }));
  expect((await createClient({ url, retry_for_ms: 250 }).tasks.wait(UNKNOWN)).status).toBe("completed");
});

test("finished returns each finished or missing task once, however many there are, and no open one", async () => {
  const [cancelled, open] = [await submit(1_200), await submit(2)];
  const tasks = cancelled.map((id) => ({ task_id: id, status: "pending" as const }));
  for (const part of [tasks.slice(0, 400), tasks.slice(400, 800), tasks.slice(800)])
    await client.tasks.bulk({ action: "cancel", filter: { tasks: part } });
  const missing = ["malformed", ...Array.from({ length: WAITED_TASKS_MAX }, () => crypto.randomUUID())];
  const repeated = cancelled.slice(0, 5).map((id) => id.toUpperCase());
  const found = await client.tasks.finished([...open, ...missing, ...cancelled, ...repeated]);
  expect(found.map(({ task_id, status }) => `${task_id} ${status}`).sort()).toEqual(
    [...cancelled.map((id) => `${id} cancelled`), ...missing.map((id) => `${id} not-found`)].sort(),
  );
  expect(await client.tasks.finished(open)).toEqual([]);
});

test("finished reports an outage instead of waiting, and sends nothing for an empty list", async () => {
  const fetch = () => Promise.reject(new Error("down"));
  const { tasks } = createClient({ url: cluster.url, fetch, retry_for_ms: 0 });
  await expect(tasks.finished([UNKNOWN])).rejects.toMatchObject({ kind: "outage" });
  expect(await tasks.finished([])).toEqual([]);
});

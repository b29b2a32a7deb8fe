/** Tests pausing, required labels, search, deletion and erasure through the client and the CLI. */
import { DatabaseSync } from "node:sqlite";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { outcomeOf, troika } from "../cli/in-process.ts";
import { type Cluster, eventually, ready, startCluster, waitUntilApplied } from "./harness.ts";
import { databaseOf } from "./storage.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({
    variables: { BENCH: "on", LOG_TAIL_MS: "1000" },
  });
  await ready(cluster);
});
afterAll(() => cluster?.stop());

const client = (): Client => createClient({ url: cluster.url });
const cli = async (...argv: string[]): Promise<string> =>
  (await troika(...argv, "--url", cluster.url)).output;
const submit = async (data: string, more: object = {}): Promise<string> =>
  (await client().tasks.submit("noop", { data, ...more })).task_id;

/** Registers a worker with the given `size` label, and completes every task that it receives. */
async function prove(size: string, wait = 0): Promise<readonly LeaseOffer[]> {
  const { workers, circuits } = client();
  const { name, vk_hash } = await circuits.get("noop");
  await workers.register({
    worker_id: size,
    boot_id: "b",
    max_concurrent_tasks: 9,
    circuits: [{ name, vk_hash }],
    labels: { size },
  });
  const leases = await workers.pull(size, { boot_id: "b", max: 9, wait });
  for (const { lease_id, public_inputs } of leases)
    await workers.complete(lease_id, { worker_id: size, proof: {}, public_inputs });
  return leases;
}

test("a paused circuit or an unmatched label keeps a task waiting, even across a restart", async () => {
  await cli("circuits", "pause", "noop");
  const { task_id: large } = JSON.parse(
    await cli("submit", "noop", '{"data":"large"}', "--requires", "size=large", "--no-wait", "--json"),
  );
  const plain = await submit("plain", { requires: {} });
  await waitUntilApplied(cluster);
  await client().cluster.checkpoint();
  await cluster.restart();
  expect(await prove("small")).toEqual([]);
  expect(await client().tasks.get(large)).toMatchObject({
    requires: { size: "large" },
    paused: true,
    unmatched: true,
  });
  expect(await client().circuits.get("noop")).toMatchObject({ paused: true });
  expect(await cli("circuits")).toMatch(/noop .*paused/);
  expect((await client().overview()).circuits?.noop).toMatchObject({
    waiting: 2,
    unmatched: 1,
    paused: true,
    waiting_since: (await client().tasks.get(large)).created_at,
  });
  const metrics = await client().metrics();
  for (const line of [
    'waiting{circuit="noop"} 2',
    'waiting{circuit="merkle"} 0',
    'running{circuit="noop"} 0',
    'unmatched{circuit="noop"} 1',
    'paused{circuit="noop"} 1',
  ])
    expect(metrics).toContain(`\ntroika_circuit_${line}\n`);
  expect(metrics).toMatch(/oldest_waiting_seconds\{circuit="noop"\} [\d.]*[1-9]/);
  expect(metrics).toContain("\ntroika_backlog_bytes 32\n");
  expect((await cli("tasks", "--unmatched")).trim().split("\n").slice(1)).toEqual([
    expect.stringMatching(`${large} +pending, paused, unmatched`),
  ]);

  const waiting = prove("small", 20);
  await cli("circuits", "resume", "noop");
  expect(await waiting).toMatchObject([{ task_id: plain }]);
  expect(await prove("large")).toMatchObject([{ task_id: large }]);
  await expect(client().circuits.pause("nope")).rejects.toMatchObject({ code: "circuit-unknown" });
});

test.each([
  '"large"',
  '["large"]',
  '{"gpus":2}',
  '{"":"a"}',
  '{"__proto__":"a"}',
  JSON.stringify({ ...Array(9).fill("a") }),
])("rejects %s as a value of `requires`", async (requires) => {
  const { status, body } = await cluster.post("/api/v1/tasks/noop", `{"data":"bad","requires":${requires}}`);
  expect([status, body.detail]).toEqual([400, expect.stringContaining("requires")]);
});

test("a task can be found by its short ID, deleted once it has finished, and then proved again", async () => {
  const { tasks } = client();
  const taskId = await submit("again");
  for (const data of ["x", "y"]) await submit(data, { tags: ["old"] });
  await expect(tasks.delete(taskId)).rejects.toMatchObject({ code: "task-conflict" });
  await prove("small");
  const short = `${taskId.slice(0, 8)}…${taskId.slice(-4)}`;
  for (const id of [short, short.replace("…", "...").toUpperCase(), taskId.slice(-8), taskId])
    expect((await tasks.list({ id })).items).toMatchObject([{ task_id: taskId }]);
  expect(await cli("tasks", "--id", short)).toContain(taskId);
  expect(await submit("again")).toBe(taskId);
  expect(JSON.parse(await cli("delete", taskId, "--json"))).toEqual({ task_id: taskId, deleted: true });
  await expect(tasks.get(taskId)).rejects.toMatchObject({ code: "task-not-found" });
  const anew = await submit("again", { tags: ["old"] });
  expect(await outcomeOf("delete", "--tag", "old", "--url", cluster.url)).toMatchObject({
    output: expect.stringContaining("2 matched, 2 deleted"),
    failure: { exitCode: 1 },
  });
  expect((await tasks.list({ tag: "old" })).items).toMatchObject([{ task_id: anew }]);
  expect(await prove("small")).toMatchObject([{ task_id: anew }]);
});

test("private inputs are erased everywhere after proving, and the export can still be imported", async () => {
  const taskId = await submit("MARKED alone");
  await client().tasks.batch([{ circuit: "noop", input: { data: "MARKED in a batch" } }]);
  await client().cluster.checkpoint();
  const text = async (path: string): Promise<string> => (await cluster.fetch(path)).text();
  expect(await text("/api/v1/cluster/export")).toContain("MARKED");
  const secrets = new RegExp(
    ["MARKED", ...(await prove("small")).map(({ input }) => input.blinding)].join("|"),
  );
  const erased = Number((await client().tasks.list({ limit: 1 })).items[0]?.ended_index);
  await client().circuits.pause("range");
  const exported = await text("/api/v1/cluster/export");
  const responses = await Promise.all(
    ["/api/v1/tasks", `/api/v1/tasks/${taskId}`, "/events?include=system"].map(text),
  );
  expect([exported, ...responses, ...cluster.logs].join()).not.toMatch(secrets);

  for (const name of cluster.names)
    await eventually(
      `${name} has purged`,
      async () => Number((await client().status(name)).first_log_index) > erased,
    );
  await cluster.restart(async () => {
    for (const replica of cluster.names) {
      const database = new DatabaseSync(await databaseOf(cluster.directory, replica));
      const tables = database.prepare("SELECT name FROM sqlite_master WHERE sql LIKE '%body TEXT%'").all();
      const rows = JSON.stringify(
        tables.map(({ name }) => database.prepare(`SELECT body FROM ${name}`).all()),
      );
      database.close();
      expect(rows).toContain(taskId);
      expect(rows).not.toMatch(secrets);
    }
  });

  await cluster.stop();
  cluster = await startCluster({ variables: { BENCH: "on", REPLICAS: "1" } });
  await ready(cluster);
  expect((await cluster.post("/api/v1/cluster/import", exported)).body).toMatchObject({ done: true });
  expect(await submit("MARKED alone")).toBe(taskId);
  expect(await client().circuits.get("range")).toMatchObject({ paused: true });
});

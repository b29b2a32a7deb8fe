/**
 * Tests task names, which are for display only. They are stored and returned verbatim, and don't affect how a
 * task is processed.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
  await client.circuits.put("block", { system: "external" });
});
afterAll(() => cluster.stop());

const post = async (path: string, body: object) => (await cluster.post(`/api/v1/tasks/${path}`, body)).body;
const nameOf = async (response: unknown) => (await client.tasks.get(Object(response).task_id)).name;

test("every submission route accepts a name, which appears in tasks, lists and pipelines", async () => {
  const long = "😀".repeat(100);
  const parent = await post("block", { input: { n: 1 }, name: "<b>\u001b[2J größer.bin" });
  const child = await post("block", { after: { a: parent.task_id }, name: long });
  const flat = await post("preimage", { preimage: ["1", "2"], name: "flat" });
  const batch = await post("batch", { items: [{ circuit: "block", input: { n: 2 }, name: "item" }] });
  expect([parent, child, flat, batch].flatMap(({ warnings }) => warnings ?? [])).toEqual([]);
  expect((await client.tasks.list({ limit: 4 })).items.map(({ name }) => name)).toEqual([
    "item",
    "flat",
    long,
    "<b>\u001b[2J größer.bin",
  ]);
  const { steps } = await client.tasks.pipeline(String(child.task_id));
  expect(steps.map(({ name }) => name)).toEqual([await nameOf(parent), long]);
});

test("a duplicate submission doesn't change or add a name", async () => {
  for (const [n, name] of [[3, "first"], [4]] as const) {
    const { task_id } = await post("block", { input: { n }, name });
    const again = await post("block", { input: { n }, name: "second" });
    expect([again.task_id, await nameOf(again)]).toEqual([task_id, name]);
  }
});

test.each([7, { first: "a" }, "a".repeat(101)])("the invalid name %j is rejected", async (name) => {
  const problem = { status: 400, errors: [{ pointer: "/name" }] };
  expect(await post("block", { input: {}, name })).toMatchObject(problem);
  const batch = await post("batch", { items: [{ circuit: "block", input: {}, name }] });
  expect(batch.items).toMatchObject([{ problem }]);
});

test.each([null, ""])("the name %j is treated as omitted", async (name) => {
  const response = await post("block", { input: { name }, name });
  expect([response.warnings, await nameOf(response)]).toEqual([undefined, undefined]);
});

test("a sealed task has no name", async () => {
  const { recipient } = await newIdentity();
  const request = { input: { n: 5 }, name: "secret.bin" };
  await expect(seal("block", request, { recipient })).rejects.toThrow("can't include the field name");
  const body = await seal("block", { input: request.input }, { recipient });
  expect((await post("block", { ...body, name: request.name })).detail).toContain("can't have a name");
  expect(await nameOf(await post("block", { ...body, name: "" }))).toBeUndefined();
});

test("a `name` field in an unwrapped input isn't treated as the task's name", async () => {
  const flags = ["--no-wait", "--json", "--url", cluster.url];
  const { output, errors } = await troika("submit", "block", '{"name":"alice"}', ...flags);
  const { task_id } = JSON.parse(output);
  expect([errors, await nameOf({ task_id })]).toEqual(["", undefined]);
  expect(await post("block", { input: { name: "alice" } })).toMatchObject({ task_id, status: "cached" });
  expect(await post("block", { after: { a: task_id }, names: ["bob"] })).toMatchObject({
    detail: expect.stringContaining('{"input":{"names":'),
  });
});

test("a name survives export and import", async () => {
  const { task_id } = await post("block", { input: { n: 6 }, name: "😀".repeat(100) });
  const other = await startCluster({ variables: { REPLICAS: "1" } });
  onTestFinished(() => other.stop());
  await ready(other);
  const body = await (await fetch(`${cluster.url}/api/v1/cluster/export`)).text();
  expect((await fetch(`${other.url}/api/v1/cluster/import`, { method: "POST", body })).status).toBe(200);
  expect((await createClient({ url: other.url }).tasks.get(String(task_id))).name).toBe("😀".repeat(100));
});

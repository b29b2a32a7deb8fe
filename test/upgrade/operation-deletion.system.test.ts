/** Follows batches and deletions of operations through an upgrade from 0.13.0, which supports neither. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startTroika } from "../support/troika.ts";
import type { Workerd } from "../support/workerd.ts";
import { startOlder, switchAll } from "./older-replicas.ts";

let workerd: Workerd;
let group: ClusterController;
/** The ID and log index of each operation that should exist, in log order. */
let expected: (readonly [string, number])[] = [];
let written = 0;

beforeAll(async () => {
  workerd = await startOlder("0.13.0", { LOG_TAIL_ENTRIES: "0" });
  group = new ClusterController(workerd.url);
  await group.ready();
});
afterAll(() => workerd.close());

const newItem = () => ({ operation_id: `operation-${written++}`, type: "note", payload: 1 });

async function writeBatch(count: number): Promise<void> {
  for (const item of (await group.client.operations.batch(Array.from({ length: count }, newItem))).items)
    expected.push("problem" in item ? expect.fail(item.problem.detail) : [item.operation_id, item.log_index]);
}

async function storedBy({ operations }: Client): Promise<(readonly [string, number])[]> {
  const stored: [string, number][] = [];
  for await (const { operation_id, log_index } of operations.export()) stored.push([operation_id, log_index]);
  return stored;
}

async function expectStored(names: readonly string[] = REPLICAS): Promise<void> {
  for (const name of names)
    expect(await storedBy(createClient({ url: `${workerd.url}/replicas/${name}` }))).toEqual(expected);
}

async function remove(query: string): Promise<unknown> {
  return (await fetch(`${workerd.url}/api/v1/operations?${query}`, { method: "DELETE" })).json();
}

test("deleted operations never return after an upgrade", async () => {
  for (const { operation_id, ...operation } of Array.from({ length: 20 }, newItem))
    expected.push([operation_id, (await group.client.operations.put(operation_id, operation)).log_index]);
  await group.client.cluster.checkpoint();
  await switchAll(workerd);
  await writeBatch(700);
  await expectStored();
  const through = expected.at(-51)?.[1];
  expect(await remove(`through=${through}`)).toMatchObject({ through, dry_run: false });
  expected = expected.slice(-50);
  await expectStored();
  await group.client.cluster.finalize();
  await switchAll(workerd);
  await expectStored();

  await group.client.cluster.add({ node_id: "coordinator-4" });
  await expect
    .poll(() => workerd.logs.join(), { timeout: 30_000 })
    .toMatch(/coordinator-4 snapshot: installed/);
  await expectStored(["coordinator-4"]);
  expect(workerd.logs.filter((line) => /damaged|stopping this instance|state: .*differs/.test(line))).toEqual(
    [],
  );

  const restored = await startTroika({ REPLICAS: "1" });
  try {
    const client = createClient({ url: restored.url });
    await client.cluster.import(group.client.cluster.export());
    expect(await storedBy(client)).toEqual(expected);
  } finally {
    await restored.close();
  }
});

/** Follows batches and deletions of operations through an upgrade from 0.13.0, which supports neither. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startTroika } from "../support/troika.ts";
import type { Workerd } from "../support/workerd.ts";
import { startOlder, switchCode } from "./older-replicas.ts";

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

async function upgrade(names: readonly string[]): Promise<void> {
  for (const name of names) {
    await switchCode(workerd.url, group.client, name);
    await group.ready();
  }
}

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

test("batches work during an upgrade, and deleted operations never return afterward", async () => {
  const rejected = group.client.operations.batch([newItem()], { retry_for_ms: 0 });
  await expect(rejected).rejects.toMatchObject({ code: "version-unknown" });
  await expectStored();
  await upgrade(REPLICAS.slice(0, -1));
  await group.client.cluster.transferLeadership(REPLICAS[0]);
  await writeBatch(600);
  for (const query of ["through=1", "through=1&dry_run=true"])
    expect(await remove(query)).toMatchObject({ code: "version-unknown" });
  await expectStored();

  await upgrade(REPLICAS.slice(-1));
  // Deletion needs no `finalize`, only a leader that has heard from every upgraded replica.
  await expect
    .poll(() => remove("through=1&dry_run=true"), { timeout: 30_000 })
    .toMatchObject({ dry_run: true });
  await writeBatch(100);
  const through = expected.at(-51)?.[1];
  expect(await remove(`through=${through}`)).toMatchObject({ through, dry_run: false });
  expected = expected.slice(-50);
  await expectStored();
  await group.client.cluster.finalize();
  await upgrade(REPLICAS);
  await expectStored();

  await fetch(`${workerd.url}/upgrade/coordinator-4`, { method: "POST" });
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

/** Follows operations through an upgrade from 0.12.0, which stores them by ID and doesn't know the index's tables. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { startTroika } from "../support/troika.ts";
import type { Workerd } from "../support/workerd.ts";
import { startOlder, switchAll } from "./older-replicas.ts";

const UNUSUAL = "é😀\u2028\uFEFF\uFFFD\uFFFF\0 \uD800 \uDC00";
const NOTE = { type: "note", payload: { text: UNUSUAL } };

let workerd: Workerd;
let group: ClusterController;
/** The log index of each committed operation, by its ID. */
const committed = new Map<string, number>();

beforeAll(async () => {
  workerd = await startOlder("0.12.0", { LOG_TAIL_ENTRIES: "0" });
  group = new ClusterController(workerd.url);
  await group.ready();
});
afterAll(() => workerd.close());

/** Sends new operations and all earlier ones, which must keep their log indexes. */
async function write({ operations, cluster }: Client, count: number): Promise<void> {
  const ids = Array.from({ length: committed.size + count }, (_, nth) => `operation-${nth}`);
  for (let at = 0; at < ids.length; at += 32)
    await Promise.all(
      ids.slice(at, at + 32).map(async (id) => {
        const { state, log_index } = await operations.put(id, NOTE);
        expect([id, state, log_index]).toEqual([id, "COMMITTED", committed.get(id) ?? log_index]);
        committed.set(id, log_index);
      }),
    );
  await cluster.checkpoint();
}

async function expectAllAt(url: string): Promise<void> {
  const { operations } = createClient({ url });
  const expected = [...committed].sort(([, a], [, b]) => a - b);
  const yielded: [string, number][] = [];
  const onGap = ({ reason }: { readonly reason: string }) => expect(reason).toBe("restored");
  for await (const { operation_id, log_index } of operations.committed({ after: 0, onGap }))
    if (yielded.push([operation_id, log_index]) === expected.length) break;
  expect(yielded).toEqual(expected);
  const exported: [string, number][] = [];
  for await (const { operation_id, log_index } of operations.export())
    exported.push([operation_id, log_index]);
  expect(exported).toEqual(expected);
}

test("no operation is lost by an upgrade, finalizing, a snapshot or a restore", async () => {
  await write(group.client, 20);
  await switchAll(workerd);
  await write(group.client, 20);
  await expectAllAt(workerd.url);
  await group.client.cluster.finalize();
  // These fill a row of the journal, so that some buckets are written too.
  await write(group.client, 520);
  await switchAll(workerd);
  await write(group.client, 1);
  for (const name of REPLICAS) await expectAllAt(`${workerd.url}/replicas/${name}`);

  await group.client.cluster.add({ node_id: "coordinator-4" });
  await expect
    .poll(() => workerd.logs.join(), { timeout: 30_000 })
    .toMatch(/coordinator-4 snapshot: installed/);
  await write(group.client, 1);
  await expectAllAt(`${workerd.url}/replicas/coordinator-4`);
  expect(workerd.logs.filter((line) => /damaged|stopping this instance|state: .*differs/.test(line))).toEqual(
    [],
  );

  const restored = await startTroika({ REPLICAS: "1" });
  try {
    const client = createClient({ url: restored.url });
    await client.cluster.import(group.client.cluster.export());
    await client.cluster.checkpoint();
    await write(client, 20);
    await expectAllAt(restored.url);
  } finally {
    await restored.close();
  }
});

/** Kills the leader's host again and again while clients write batches of operations. */
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../support/eventually.ts";
import { startHosts } from "../support/hosts.ts";
import { PRODUCT_TIMING } from "../support/timing.ts";

const KILLS = 4;
const ITEMS = 60;

test("every acknowledged operation is exported once, in order, under its acknowledged index", async () => {
  // A batch then needs several rounds of replication, so a kill usually leaves only part of it in the log.
  const { hosts, group, close } = await startHosts({
    variables: { ...PRODUCT_TIMING, MAX_BATCH_ENTRIES: "7" },
  });
  onTestFinished(close);
  const { operations } = createClient({
    urls: Array.from(hosts.values(), ({ url }) => url),
    retry_for_ms: 60_000,
  });
  const acknowledged = new Map<string, number>();
  let isStopping = false;

  async function write(writer: string): Promise<void> {
    for (let round = 0; !isStopping; round++) {
      const ids = Array.from({ length: ITEMS }, (_, nth) => `${writer}-${round}-${nth}`);
      const items = [...ids, ids[3] ?? ""].map((id) => ({ operation_id: id, type: "note", payload: id }));
      const indexes = (await operations.batch(items)).items.map((item) =>
        "problem" in item ? item.problem : item.log_index,
      );
      expect(indexes.pop()).toBe(indexes[3]);
      expect(indexes).toEqual([...new Set(indexes.map(Number))].sort((a, b) => a - b));
      for (const [nth, id] of ids.entries()) acknowledged.set(id, Number(indexes[nth]));
    }
  }

  async function killLeaders(): Promise<void> {
    for (let kill = 0; kill < KILLS; kill++) {
      const before = acknowledged.size;
      await eventually("more batches are acknowledged", () => acknowledged.size > before + 4 * ITEMS, 60_000);
      const leader = hosts.get(await group.leader());
      await leader?.kill();
      await leader?.start();
      await group.ready();
    }
  }

  const killing = killLeaders().finally(() => {
    isStopping = true;
  });
  await Promise.all([killing, write("a"), write("b")]);
  const expected = [...acknowledged].sort(([, a], [, b]) => a - b);
  for (const [name, { url }] of hosts) {
    const exported: [string, number][] = [];
    for await (const { operation_id, log_index } of createClient({
      url: `${url}/replicas/${name}`,
    }).operations.export())
      exported.push([operation_id, log_index]);
    expect(exported).toEqual(expected);
  }
});

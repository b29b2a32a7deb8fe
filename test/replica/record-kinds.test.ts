/**
 * Tests compatibility with a future release that adds a record kind. We simulate that release by adding an
 * entry to RECORD_KINDS.
 */
import { afterEach, describe, expect, test } from "vitest";
import { RECORD_KINDS, type StoredTable } from "../../src/replica/storage/record-kinds.ts";
import { SegmentWriter } from "../../src/replica/storage/record-pages.ts";
import { Store } from "../../src/replica/storage/store.ts";
import type { Table } from "../../src/state-machine/record-store.ts";
import { Group } from "./harness.ts";
import { storageOn } from "./platform.ts";
import { expectSameRecords, ReplicaStorage, stagedRecords, transfer } from "./storage-pair.ts";

const QUOTAS = "quotas" as StoredTable;
const addKind = () => void Object.assign(RECORD_KINDS, { [QUOTAS]: "text" });
const removeKind = () => void Reflect.deleteProperty(RECORD_KINDS, QUOTAS);
afterEach(removeKind);

const EVENT = [1, "of the version before"] as const;

/**
 * Creates storage with the current release, and then adds a record of the new kind as the future release
 * would.
 */
function upgraded(): ReplicaStorage {
  const side = new ReplicaStorage();
  side.checkpoint([EVENT]);
  addKind();
  const generation = new Store(storageOn(side.disk)).openRecords().tableSet;
  generation.of(QUOTAS).putAll([["range", '{"v":1,"name":"range"}']]);
  return side;
}

describe("a new kind of record", () => {
  test("can be added to existing storage, and is included in snapshots", async () => {
    const from = upgraded();
    from.store.openRecords();
    const into = new ReplicaStorage();
    expect((await transfer(from, into)).outcome.type).toBe("complete");
    expectSameRecords(from, into);
    expect(stagedRecords(into)).toContain('quotas range {"v":1,"name":"range"}');
  });

  test("makes an older release refuse to open the state, without deleting the record", () => {
    const { disk } = upgraded();
    removeKind();
    expect(() => new Store(storageOn(disk))).toThrow(
      "this release does not support records of kind quotas: upgrade this replica",
    );
    expect(disk.exec("SELECT body FROM quotas_0", []).rows).toHaveLength(1);
  });

  test("does not stop an older release from opening the state while its table is empty", () => {
    const { disk } = upgraded();
    disk.exec("DELETE FROM quotas_0", []);
    removeKind();
    expect(new Store(storageOn(disk)).openRecords().get("events", "1")).toMatchObject({ body: EVENT[1] });
  });
});

describe("an older replica that receives a snapshot with an unknown record kind", () => {
  const page = new SegmentWriter(1_000_000);
  page.add(QUOTAS as Table, "range", { text: "{}" });
  const [{ number, body } = { number: 0, body: "" }] = page.finish();
  const ROWS = {
    "with a table of its own": ["records", ["records", QUOTAS, "range", "{}"]],
    "in pages": ["live", ["live", number, body]],
  } as const;

  test.each(Object.entries(ROWS))(
    "logs the kind and keeps its current state (records %s)",
    async (_, [step, row]) => {
      const group = await Group.founded({ variables: { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" } });
      try {
        const { platform, time, logs } = group;
        const [away] = group.followers;
        await group.apply({ type: "append-event", kind: "noted", body: "{}" });
        await time.pass(500);
        await group.fault(away, "stop");
        const stop = group.load(4);
        await time.pass(2_000);
        stop();
        platform.garble = ({ path, text }, response) =>
          path === "/peer/transfer" && text.includes(`"type":"${step}"`)
            ? response.replace('"rows":[', `"rows":[${JSON.stringify(row)},`)
            : response;
        await group.fault(away, "start");
        const refusal = /snapshot: .* not installed: .* records of kind quotas: upgrade this replica/;
        await time.until("it says so", 20_000, () => logs.some((line) => refusal.test(line)));
        const { result } = await time.outcome(
          group.call<{ result: { event_count: number } }>(away, "/observe", { what: "status" }),
        );
        expect(result.event_count).toBeGreaterThan(0);
        expect(logs.filter((line) => line.includes("stopping this instance"))).toEqual([]);
      } finally {
        group.release();
      }
    },
  );
});

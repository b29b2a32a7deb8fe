/** Tests duplicate command IDs, reused idempotency keys and Critical events. */
import { describe, expect, test } from "vitest";
import { COMMAND_MS, COMMANDS_MAX, KEY_MS, KEYS_MAX } from "../../src/state-machine/apply/idempotency.ts";
import { type BucketRecord, type Command, RULES_VERSION } from "../../src/state-machine/index.ts";
import { FRESH } from "../../src/state-machine/state/meta.ts";
import { BUCKET_ENTRIES, Ring } from "../../src/state-machine/state/ring-log.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import { Machine, START, taskOf } from "./machine.ts";

const event = (body: string, key?: string, digest = body) =>
  ({
    type: "append-event",
    kind: "PlayerJoin",
    body,
    ...(key === undefined ? {} : { client_key: { scope: "token events", key, digest } }),
  }) as const;

test("the reported lifetime of idempotency keys drops below a day when the key limit is reached", () => {
  const records = createMemoryRecords();
  const entries = [{ key: "s\nk", index: 1 }];
  records.put("key_order", "0", { v: 1, time: START, entries });
  const kept = (keys: number) => {
    const keyOrder = { oldest: 0, next: keys };
    records.put("meta", "meta", { ...FRESH, applied_time: START + 5_600_000, key_order: keyOrder });
    return new Machine(records).coordinator.idempotencyKeyMs;
  };
  expect([kept(KEYS_MAX / 2), kept(KEYS_MAX)]).toEqual([KEY_MS, 5_600_000]);
});

describe("a command ID", () => {
  test("returns the original result and changes nothing if it is resent within a minute", () => {
    const machine = new Machine();
    const first = machine.apply(event("one"), "id");
    machine.time += COMMAND_MS;
    expect(machine.apply(event("one"), "id")).toEqual(first);
    expect(first.replayed).toBe(false);
    expect(machine.coordinator.eventCount).toBe(1);
  });

  test("is remembered even if its command was rejected", () => {
    const machine = new Machine();
    const body = { type: "drain-worker", worker_id: "w" } as const;
    const first = machine.apply(body, "id");
    machine.register("w");
    expect(machine.apply(body, "id")).toEqual(first);
    expect(machine.coordinator.worker("w")?.draining).toBe(false);
  });

  test("expires after a minute, and its record is deleted", () => {
    const machine = new Machine();
    machine.apply(event("one"), "id");
    machine.time += COMMAND_MS + 1;
    machine.apply(event("one"), "id");
    expect(machine.coordinator.eventCount).toBe(2);
    expect(Array.from(machine.records.live("commands"))).toHaveLength(1);
  });

  test("is evicted early only after COMMANDS_MAX newer commands", () => {
    const machine = new Machine();
    machine.apply(event("one"), "id");
    for (let at = 0; at < COMMANDS_MAX - 1; at++)
      machine.apply({ type: "remove-worker", worker_id: "w" }, `other-${at}`);
    machine.apply(event("one"), "id");
    expect(machine.coordinator.eventCount).toBe(1);
    machine.apply({ type: "remove-worker", worker_id: "w" }, "last");
    machine.apply({ type: "remove-worker", worker_id: "w" }, "the one too many");
    machine.apply(event("one"), "id");
    expect(machine.coordinator.eventCount).toBe(2);
    const buckets = Array.from(machine.records.live("commands"));
    expect(buckets.length).toBeLessThanOrEqual(COMMANDS_MAX / BUCKET_ENTRIES + 1);
  });

  test("returns the original leases when resent, without storing a second copy of their inputs", () => {
    const machine = new Machine();
    machine.submit({ task_id: "a", input: "a large input" });
    const body = {
      worker_id: "w",
      boot_id: "boot-1",
      max_concurrent_tasks: 1,
      circuits: ["merkle"],
      labels: {},
    };
    machine.apply({ type: "register-worker", worker: body });
    const first = machine.apply(
      { type: "grant-leases", worker_id: "w", boot_id: "boot-1", max: 1, nonce: "" },
      "id",
    );
    machine.complete("a.1", "w");
    expect(
      machine.apply({ type: "grant-leases", worker_id: "w", boot_id: "boot-1", max: 1, nonce: "" }, "id"),
    ).toEqual(first);
    expect(JSON.stringify(Array.from(machine.records.live("commands")))).not.toContain("a large input");
  });
});

describe("an idempotency key", () => {
  test("replays the original result when reused with the same body", () => {
    const machine = new Machine();
    const first = machine.apply(event("one", "key"));
    expect(first.replayed).toBe(false);
    const again = machine.apply(event("one", "key"), "second");
    expect(again).toEqual({ outcome: first.outcome, replayed: true });
    expect(machine.apply(event("one", "key"), "second")).toEqual(again);
    expect(machine.coordinator.eventCount).toBe(1);
  });

  test("is rejected when reused with a different body", () => {
    const machine = new Machine();
    machine.apply(event("one", "key"));
    const { outcome, replayed } = machine.apply(event("two", "key"));
    expect(outcome).toMatchObject({ type: "refused", code: "idempotency-key-reused" });
    expect(replayed).toBe(false);
    expect(machine.coordinator.eventCount).toBe(1);
  });

  test("is valid only in its scope", () => {
    const machine = new Machine();
    machine.apply(event("one", "key"));
    const clientKey = { scope: "token tasks", key: "key", digest: "other" };
    expect(
      machine.apply({ type: "submit-task", task: taskOf({ task_id: "a" }), client_key: clientKey }),
    ).toMatchObject({
      outcome: { type: "submitted", cached: false },
      replayed: false,
    });
  });

  test("expires after a day, and can then be reused for another day", () => {
    const machine = new Machine();
    machine.apply(event("one", "key"));
    machine.time += KEY_MS / 2;
    machine.apply(event("other", "other key"));
    machine.time += KEY_MS / 2;
    expect(machine.apply(event("one", "key")).replayed).toBe(true);
    machine.time += 1;
    expect(machine.apply(event("two", "key"))).toMatchObject({ outcome: { seq: 3 }, replayed: false });
    machine.time += KEY_MS;
    expect(machine.apply(event("two", "key"))).toMatchObject({ outcome: { seq: 3 }, replayed: true });
    machine.time += 2 * KEY_MS;
    machine.apply({ type: "forget-expired" });
    expect(Array.from(machine.records.live("keys"))).toEqual([]);
    expect(Array.from(machine.records.live("key_order"))).toEqual([]);
  });
});

test("an idempotency key reused after expiry isn't evicted along with its first use", () => {
  const machine = new Machine();
  machine.apply(event("one", "key"));
  machine.time += KEY_MS / 2;
  for (let at = 1; at < BUCKET_ENTRIES; at++) machine.apply(event("other", `other key ${at}`));
  machine.time += KEY_MS / 2 + 1;
  const again = machine.apply(event("two", "key"));
  expect(again.replayed).toBe(false);
  machine.time += KEY_MS / 2;
  machine.apply({ type: "forget-expired" });
  expect(machine.apply(event("two", "key"))).toEqual({ outcome: again.outcome, replayed: true });
  expect(Array.from(machine.records.live("keys"))).toHaveLength(1);
});

function emptyStore() {
  const buckets = new Map<string, BucketRecord<number>>();
  const store = {
    get: (key: string) => buckets.get(key),
    put: (key: string, bucket: BucketRecord<number>) => void buckets.set(key, bucket),
    delete: (key: string) => void buckets.delete(key),
    throwMissing: (message: string) => expect.fail(message),
  };
  return { buckets, store };
}

test("a ring evicts entire buckets, oldest first, by age and by count", () => {
  const { buckets, store } = emptyStore();
  const ring = new Ring<number>(store, 3 * BUCKET_ENTRIES, { oldest: 0, next: 0 });
  const dropped: number[] = [];
  for (let at = 0; at < 10 * BUCKET_ENTRIES; at++) {
    ring.expire(at - 100, (entry) => dropped.push(entry));
    ring.append(at, at);
    expect(buckets.size).toBeLessThanOrEqual(4);
  }
  expect(dropped).toEqual(Array.from(dropped, (_, at) => at));
  expect(dropped.length % BUCKET_ENTRIES).toBe(0);
  ring.append(0, 640);
  ring.expire(10_000, () => {});
  expect(buckets.size).toBe(0);
  ring.append(1, 20_000);
  expect(new Ring<number>(store, 1, ring.position).position).toEqual({ oldest: 11, next: 705 });
});

test("a ring stores each large entry in its own bucket", () => {
  const { buckets, store } = emptyStore();
  const max = 2 * BUCKET_ENTRIES;
  let ring = new Ring<number>(store, max, { oldest: 0, next: 0 });
  const dropped: number[] = [];
  for (let at = 0; at < 1_000; at++) {
    ring.append(at, at, at % 3 === 0);
    const alone = [...buckets.values()].filter(({ entries }) => entries.some((entry) => entry % 3 === 0));
    expect(alone.filter(({ entries }) => entries.length !== 1)).toEqual([]);
    ring.expire(0, (entry) => dropped.push(entry));
    const kept = [...buckets.values()].flatMap(({ entries }) => entries);
    expect(kept.filter((entry, nth) => entry !== dropped.length + nth)).toEqual([]);
    // The entries between two large ones share a bucket, so they are evicted together.
    expect(kept.length).toBeGreaterThanOrEqual(Math.min(at + 1, max - 1));
    expect(kept.length).toBeLessThanOrEqual(max);
    if (at % 50 === 0) ring = new Ring<number>(store, max, ring.position);
  }
  ring.expire(10_000, (entry) => dropped.push(entry));
  expect(dropped).toEqual(Array.from({ length: 1_000 }, (_, at) => at));
  expect(buckets.size).toBe(0);
  expect(ring.position.unused).toBeUndefined();
});

test("stored results of large batches still fit in a database row", () => {
  const machine = new Machine();
  for (let batch = 0; batch < 70; batch++) {
    const items = Array.from({ length: 500 }, (_, index) => ({
      index,
      task: taskOf({ task_id: `${"task".repeat(9)}-${batch}-${index}` }),
    }));
    machine.apply({ type: "submit-batch", items }, `batch-${batch}`);
  }
  const sizes = Array.from(machine.records.live("commands"), ([, record]) => JSON.stringify(record).length);
  expect(Math.max(...sizes)).toBeLessThan(100_000);
  expect(machine.apply({ type: "submit-batch", items: [] }, "batch-3").outcome).toMatchObject({
    items: { length: 500 },
  });
});

describe("events", () => {
  test("are numbered from one and read back in order, as they were written", () => {
    const machine = new Machine();
    machine.register("w");
    for (let at = 1; at <= 5; at++) {
      const { outcome } = machine.apply(event(`{"big":9007199254740993${at}}`));
      expect(outcome).toEqual({ type: "event-appended", seq: at, log_index: at + 1 });
    }
    const stored = [1, 2, 3, 4, 5, 6].map((seq) => machine.records.get("events", String(seq)));
    expect(stored.map((record) => record?.seq)).toEqual([1, 2, 3, 4, 5, undefined]);
    expect(stored[2]).toMatchObject({ kind: "PlayerJoin", body: `{"big":90071992547409933}` });
  });
});

test("rejections that quote the client's input fit in their record, however long the input is", () => {
  const machine = new Machine();
  for (let at = 0; at < BUCKET_ENTRIES; at++) {
    const leaseId = "\u0001".repeat(16_000);
    const { outcome } = machine.apply({ type: "release-lease", lease_id: leaseId, worker_id: "w" });
    expect(outcome).toMatchObject({ type: "refused", code: "lease-unknown" });
  }
  const [[, bucket] = []] = machine.records.live("commands");
  expect(bucket?.entries).toHaveLength(BUCKET_ENTRIES);
  expect(JSON.stringify(bucket).length).toBeLessThan(250_000);
});

test("an unknown command stops the state machine before it changes anything", () => {
  const machine = new Machine();
  const place = { index: 42, term: 1, time: machine.time };
  const unknown = { v: 1, id: "x", type: "cancel-everything" } as unknown as Command;
  expect(() => machine.coordinator.apply(unknown, place)).toThrow(
    /entry 42: this release does not support version 1 of the command cancel-everything/,
  );
  const newer = { v: RULES_VERSION + 1, id: "x", type: "drain-worker", worker_id: "w" } as unknown as Command;
  expect(() => machine.coordinator.apply(newer, place)).toThrow(/entry 42.*upgrade/);
  expect(machine.coordinator.takeChanges()).toEqual([]);
});

test("a submission's outcome can be looked up by its idempotency key", () => {
  const machine = new Machine();
  const keyed = (key: string, digest = "d") => ({ client_key: { scope: "tasks", key, digest } });
  const find = (key: string, digest?: string) =>
    machine.coordinator.query({ type: "batch", ...keyed(key, digest) });
  expect(find("one")).toBeNull();
  const one = machine.apply({ type: "submit-task", task: taskOf({ task_id: "a" }), ...keyed("one") });
  const items = [{ index: 0, task: taskOf({ task_id: "b" }) }];
  const batch = machine.apply({ type: "submit-batch", items, ...keyed("batch") });
  expect([find("one"), find("batch")]).toEqual([one.outcome, batch.outcome]);
  expect(find("one", "of another request")).toMatchObject({ type: "refused" });
});

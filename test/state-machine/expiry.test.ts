/** Tests how the removal of expired records is divided between clients' commands and the leader's job. */
import { expect, test } from "vitest";
import { COMMAND_MS, KEY_MS } from "../../src/state-machine/apply/idempotency.ts";
import { Machine, putOperation } from "./machine.ts";

const EVENT = { type: "append-event", kind: "Kind", body: "{}" } as const;
const withKey = (key: string) => ({ ...EVENT, client_key: { scope: "s", key, digest: "d" } });
const count = (machine: Machine, table: "keys" | "operations") =>
  Array.from(machine.records.live(table)).length;
const counts = (machine: Machine) => [count(machine, "keys"), count(machine, "operations")];

function afterIdleDay(v?: number): Machine {
  const machine = new Machine();
  machine.v = v ?? machine.v;
  for (let at = 0; at < 2_048; at++) {
    machine.apply(withKey(`k${at}`));
    machine.apply(putOperation(`o${at}`));
  }
  machine.time += KEY_MS + 1;
  return machine;
}

test("after a long idle period, clients' commands remove four records of each kind on average", () => {
  const machine = afterIdleDay();
  for (let at = 0; at < 128; at++) machine.apply(EVENT);
  expect(counts(machine)).toEqual([2_048 - 4 * 128, 2_048 - 4 * 128]);
});

test("the leader's job removes the rest in slices, and then has nothing to do", () => {
  const machine = afterIdleDay();
  // Only an entry advances the state machine's time, so an idle cluster has no reason to wake up.
  expect(machine.coordinator.hasExpiredRecords).toBe(false);
  machine.apply(EVENT);
  let slices = 0;
  for (; machine.coordinator.hasExpiredRecords; slices++) machine.apply({ type: "forget-expired" });
  expect([slices, ...counts(machine)]).toEqual([5, 0, 0]);
  expect(machine.coordinator.hasDeletedOperations).toBe(false);
});

test("the job isn't requested before the upgrade is finalized", () => {
  const machine = afterIdleDay(17);
  machine.apply(EVENT);
  expect([machine.coordinator.hasExpiredRecords, ...counts(machine)]).toEqual([false, 1_536, 1_548]);
});

test("a busy cluster keeps up without the job", () => {
  const machine = new Machine();
  for (let at = 0; at < 4_000; at++) {
    machine.time += KEY_MS / 200;
    machine.apply(withKey(`k${at}`));
    machine.apply(putOperation(`o${at}`, { ttl_ms: KEY_MS }));
  }
  expect(count(machine, "operations")).toBe(200);
  expect(count(machine, "keys")).toBeLessThanOrEqual(200 + 64 + 8);
});

test.each([
  ["outlives the cache", { ttl_ms: COMMAND_MS + 1 }, 0],
  ["expires before the cache would", { ttl_ms: COMMAND_MS }, 1],
  ["has failed", { ttl_ms: 10 * COMMAND_MS, not_after: 0 }, 1],
])("a router's retry returns the first result of an operation that %s", (_, options, cached) => {
  const machine = new Machine();
  const { outcome } = machine.apply(putOperation("a", options), "same");
  expect(Array.from(machine.records.live("commands"))).toHaveLength(cached);
  machine.time += COMMAND_MS;
  expect(machine.apply(putOperation("a", options), "same").outcome).toEqual(outcome);
});

test("a router's retry of a duplicate doesn't commit it again after the original has expired", () => {
  const machine = new Machine();
  const put = putOperation("a", { ttl_ms: 10 * COMMAND_MS });
  const { outcome } = machine.apply(put);
  machine.time += 10 * COMMAND_MS - 1;
  machine.apply(put, "duplicate");
  machine.time += 2;
  expect(machine.apply(put, "duplicate").outcome).toEqual(outcome);
});

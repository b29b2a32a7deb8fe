/** Tests the deletion of operations, and the gaps that pages report for missing ones. */
import { describe, expect, test } from "vitest";
import type { ExportLine, Outcome, QueryResults } from "../../src/state-machine/index.ts";
import { SNAPSHOT_CHANGES_MAX } from "../../src/state-machine/state/read-snapshot.ts";
import { Machine, putOperation } from "./machine.ts";

const DAY_MS = 86_400_000;

function withOperations(count: number, ttlMs = DAY_MS): Machine {
  const machine = new Machine();
  for (let at = 1; at <= count; at++) machine.apply(putOperation(`o${at}`, { ttl_ms: ttlMs }));
  return machine;
}

const deleteThrough = (machine: Machine, through: number) =>
  machine.apply({ type: "delete-operations", through }).outcome;
const page = ({ coordinator }: Machine, after = 0) =>
  coordinator.query({ type: "operations", after, limit: 500 }) as QueryResults["operations"];
const ids = (machine: Machine) => page(machine).items.map(({ operation_id }) => operation_id);
const headOf = (machine: Machine) => machine.log.length + machine.coordinator.feed.offset;

function removeAll(machine: Machine): void {
  while (machine.coordinator.hasExpiredRecords) machine.apply({ type: "forget-expired" });
}

function restarted(machine: Machine): Machine {
  machine.coordinator.takeChanges();
  const next = new Machine(machine.records);
  for (const entry of machine.log) next.log.push(entry);
  next.time = machine.time;
  return next;
}

const startExport = ({ coordinator, log }: Machine) =>
  coordinator.export({ export_id: `e${log.length}`, cluster_id: "c", applied_index: log.length });
const linesOf = (text = ""): ExportLine[] =>
  text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
const backupOf = (machine: Machine) => linesOf(startExport(machine).next(Number.POSITIVE_INFINITY)?.text);
const idsIn = (lines: readonly ExportLine[]) =>
  lines.flatMap((line) => (line.type === "operation" ? line.record.operation_id : []));

function restore(machine: Machine, lines: readonly ExportLine[], count = lines.length): Outcome | undefined {
  const { export_id } = lines[0] as { export_id: string };
  const outcomes = lines
    .slice(0, count)
    .map((item, at) => machine.apply({ type: "import-line", export_id, line: at + 1, item }).outcome);
  return outcomes.find(({ type }) => type === "refused") ?? outcomes.at(-1);
}

describe("deleting operations", () => {
  test("hides exactly those up to the index from every reader, before their records are removed", () => {
    const machine = withOperations(100);
    expect(deleteThrough(machine, 98)).toEqual({ type: "done" });
    expect(machine.coordinator.operationSpace.count).toBe(100);
    expect(machine.coordinator.operationSpaceAt(machine.time)).toMatchObject({ count: 2, bytes: 4 });
    for (const one of [machine, restarted(machine)]) {
      const { feed } = one.coordinator;
      const events = feed.read(feed.open(undefined, true) ?? { seq: 0 }, 500, 1_000_000)?.items ?? [];
      expect(events.filter(({ text }) => text.includes('"payload"')).map(({ index }) => index)).toEqual([
        99, 100,
      ]);
      expect([ids(one), idsIn(backupOf(one))]).toEqual([
        ["o99", "o100"],
        ["o99", "o100"],
      ]);
      expect(one.coordinator.query({ type: "operation", operation_id: "o98" })).toBeNull();
    }
  });

  test("frees their IDs, and removing the old records spares the new operations", () => {
    const machine = withOperations(100);
    deleteThrough(machine, 100);
    expect(machine.apply(putOperation("o100", { payload: "2" })).outcome).toMatchObject({
      state: "COMMITTED",
      log_index: 102,
    });
    expect(machine.coordinator.hasDeletedOperations).toBe(true);
    removeAll(machine);
    expect(machine.coordinator.hasDeletedOperations).toBe(false);
    expect(ids(machine)).toEqual(["o100"]);
    expect(machine.coordinator.operationSpace).toMatchObject({ count: 1, bytes: 1 });
  });

  test("rejects an index beyond the log, and a lower index brings nothing back", () => {
    const machine = withOperations(100);
    expect(deleteThrough(machine, 101)).toMatchObject({ type: "refused", code: "invalid-request" });
    expect(ids(machine)).toHaveLength(100);
    deleteThrough(machine, 99);
    deleteThrough(machine, 1);
    expect(ids(machine)).toEqual(["o100"]);
  });

  test("doesn't abort a backup that starts while they are being removed", () => {
    const count = SNAPSHOT_CHANGES_MAX + 2_000;
    const machine = withOperations(count);
    deleteThrough(machine, count - 1);
    const backup = startExport(machine);
    removeAll(machine);
    expect(idsIn(linesOf(backup.next(Number.POSITIVE_INFINITY)?.text))).toEqual([`o${count}`]);
  });

  test("doesn't affect a backup that started earlier", () => {
    const machine = withOperations(1_000);
    const backup = startExport(machine);
    deleteThrough(machine, 1_000);
    removeAll(machine);
    expect(idsIn(linesOf(backup.next(Number.POSITIVE_INFINITY)?.text))).toHaveLength(1_000);
  });
});

describe("an import after a deletion", () => {
  test("brings back every operation, even from a backup that was imported before", () => {
    const machine = withOperations(50);
    const backup = backupOf(machine);
    for (let round = 0; round < 2; round++) {
      expect(deleteThrough(machine, headOf(machine))).toEqual({ type: "done" });
      removeAll(machine);
      expect(restore(machine, backup)).toMatchObject({ type: "imported", done: true });
      removeAll(machine);
      expect(ids(machine)).toEqual(idsIn(backup));
      expect(page(machine).gaps?.map(({ reason }) => reason)).toEqual(["restored"]);
    }
  });

  test("is rejected until the deleted operations have been removed, or they would return", () => {
    const backup = backupOf(withOperations(1));
    const machine = withOperations(50);
    deleteThrough(machine, 50);
    expect(restore(machine, backup, 1)).toMatchObject({
      code: "group-not-empty",
      detail: expect.stringContaining("still being removed"),
    });
    expect(ids(machine)).toEqual([]);
  });

  test("can't be undermined by a deletion while it runs", () => {
    const backup = backupOf(withOperations(50));
    const machine = new Machine();
    restore(machine, backup, 10);
    expect(deleteThrough(machine, headOf(machine))).toMatchObject({ code: "import-in-progress" });
    restore(machine, backup);
    expect(ids(machine)).toHaveLength(50);
  });
});

describe("a page's gaps", () => {
  test("report an expired operation with a bound on its lifetime, to readers that haven't passed it", () => {
    const machine = withOperations(1);
    machine.apply(putOperation("claim", { ttl_ms: 3_000 }));
    machine.apply(putOperation("failed", { ttl_ms: 3_000, not_after: 0 }));
    machine.time += 3_000;
    machine.apply(putOperation("later"));
    for (const one of [machine, restarted(machine)]) {
      expect(page(one, 1).gaps).toEqual([{ after: 1, through: 2, reason: "removed", ttl_ms: 4_000 }]);
      expect(page(one, 2).gaps).toEqual([]);
    }
  });

  test("report an operation that is hidden but not removed yet, or whose ID was reused", () => {
    const machine = new Machine();
    machine.apply(putOperation("blocks the queue", { ttl_ms: 3_999 }));
    machine.apply(putOperation("hidden", { ttl_ms: 2_000 }));
    machine.time += 2_000;
    machine.apply(putOperation("later"));
    expect(page(machine, 1).gaps).toMatchObject([{ through: 2 }]);
    machine.apply(putOperation("hidden"));
    expect(page(machine, 1).gaps).toMatchObject([{ through: 2 }]);
  });

  test("report a deletion only to readers that have missed an operation", () => {
    const machine = withOperations(100);
    machine.apply({ type: "append-event", kind: "Kind", body: "{}" });
    deleteThrough(machine, 101);
    expect([page(machine, 99).gaps, page(machine, 100).gaps]).toEqual([
      [{ after: 99, through: 101, reason: "removed" }],
      [],
    ]);
    removeAll(machine);
    expect([page(machine, 99).gaps, page(machine, 100).gaps]).toMatchObject([
      [{ after: 99, through: 100 }],
      [],
    ]);
  });

  test("are absent before state machine version 18, which stores nothing new", () => {
    const machine = new Machine();
    machine.v = 17;
    machine.apply(putOperation("a", { ttl_ms: 1 }));
    machine.time += 1;
    machine.apply(putOperation("b"));
    machine.coordinator.takeChanges();
    expect(page(machine)).not.toHaveProperty("gaps");
    expect(
      Object.keys(machine.records.get("meta", "meta") ?? {}).filter((key) => key.startsWith("operations_")),
    ).toEqual([]);
  });
});

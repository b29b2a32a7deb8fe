/** Tests the checksums of rows, and adding them to an existing database. */
import { describe, expect, test } from "vitest";
import { headChecksum, murmur3 } from "../../src/replica/storage/checksum.ts";
import { Damage } from "../../src/replica/storage/damage.ts";
import { Database } from "../../src/replica/storage/database.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { Table } from "../../src/replica/storage/table.ts";
import { Disk, storageOn } from "./platform.ts";

const TASK_ID = "019a20c7-e9b1-7abc-8def-000000000000";
const KEYS = ["plain", "é😀\u2028", "\uFEFFa", "a\0b", "\uFFFD\uFFFD", "\uFFFF"];

function storeWithChecksums(disk: Disk): Store {
  const store = new Store(storageOn(disk));
  store.addChecksums();
  return store;
}

test("the checksums never change, because they are stored", () => {
  // Published test vectors for MurmurHash3_x86_32: no bytes, 21 43, and 21 43 65 87.
  expect(
    [murmur3("", 1), murmur3("\u4321", 0), murmur3("\u4321\u8765", 0)].map((hash) => hash >>> 0),
  ).toEqual([0x514e28b7, 0xa0f7b07a, 0xf55b516b]);
  expect(headChecksum("tasks_0", [7, "key", null])).toBe(-1519957334);
});

describe("hashing a long text in blocks doesn't change its checksum", () => {
  const pairs = Array.from({ length: 128 * 128 }, (_, at) => String.fromCharCode(at >> 7, at & 127)).join("");
  const atEndOfBlock = (character: string) => pairs.slice(0, 8_191) + character + pairs;

  // The expected values come from hashing one pair of code units at a time.
  test.each([
    ["every pair of ASCII characters", pairs, 2119314937],
    ["an odd length", pairs.slice(1), -356271600],
    ["just under one block", pairs.slice(0, 4_095), 1816850309],
    ["just over one block", pairs.slice(0, 4_097), 1046212285],
    ["an accented letter at the end of a block", atEndOfBlock("é"), 1355806371],
    ["a surrogate pair that spans two blocks", atEndOfBlock("😀"), 2020910804],
    ["a lone surrogate", atEndOfBlock("\uD800"), -776809865],
  ])("%s", (_, text, expected) => {
    expect(murmur3(text, -7)).toBe(expected);
  });
});

describe("a row is rejected", () => {
  test.each([
    ["if its body changes", `UPDATE tasks_0 SET body = '{"a":0}'`],
    ["if its body becomes a blob", "UPDATE tasks_0 SET body = CAST(body AS BLOB)"],
    ["if its key changes", "UPDATE tasks_0 SET key = 'another'"],
    ["if its row key changes", "UPDATE tasks_0 SET place = place + 1"],
    ["if its checksums are gone", "UPDATE tasks_0 SET head_checksum = NULL, body_checksum = NULL"],
    ["in another table", "INSERT INTO inputs_0 SELECT * FROM tasks_0"],
  ])("%s", (_, statement) => {
    const disk = new Disk();
    const { tableSet } = storeWithChecksums(disk).openRecords();
    tableSet.put(["records", "tasks", TASK_ID, '{"a":1}']);
    const read = () => tableSet.recordsAfter(["", ""], 1_000);
    expect(read()).toEqual([["records", "tasks", TASK_ID, '{"a":1}']]);
    disk.exec(statement, []);
    expect(read).toThrow(Damage);
  });
});

test("checksums are added in bounded steps that resume after a restart, while rows change", () => {
  const disk = new Disk();
  let store = new Store(storageOn(disk));
  store.setState("identity", { name: "coordinator-1", incarnation: "1" });
  const body = JSON.stringify({ text: KEYS.join("").repeat(500) });
  const keys = Array.from({ length: 10 }, (_, at) => KEYS.map((key) => key + at)).flat();
  const { tableSet } = store.openRecords();
  for (const key of keys) tableSet.put(["records", "operations", key, body]);
  tableSet.put(["records", "tasks", TASK_ID, JSON.stringify("x".repeat(2_100_000))]);
  expect(store.state("identity")?.v).toBe(3);

  let steps = 0;
  for (; !store.isChecksummed; steps++) {
    const { rowsWritten } = store;
    store.addChecksums();
    expect(store.rowsWritten - rowsWritten).toBeLessThan(keys.length / 2);
    store = new Store(storageOn(disk));
    store.openRecords().tableSet.put(["records", "operations", keys.at(-steps) ?? "", body]);
  }
  expect(steps).toBeGreaterThan(4);
  expect(store.state("identity")?.v).toBe(4);
  for (const key of keys) expect(store.records.tableSet.record("operations", key)).toBe(body);
  expect(store.records.tableSet.record("tasks", TASK_ID)).toHaveLength(2_100_002);
});

test.each([
  ["arrivals_0", { number: 7, first: 1, last: 2 }, "part 7 of the list of tasks"],
  ["sharing_0", { place: "secret" }, "a task or its input"],
  ["long_0", { owner: "secret", part: 0 }, "part of a large record"],
  ["export_overflow", { export_id: "e", number: 0, part: 0 }, "a record that was saved for an export"],
])(
  "the error for a damaged row describes it without revealing its contents: %s",
  (name, head, description) => {
    const disk = new Disk();
    storeWithChecksums(disk);
    const table = new Table(new Database(storageOn(disk)), name).create();
    table.put({ ...head, body: "secret" });
    disk.exec(`UPDATE ${name} SET body = 'secres'`, []);
    const message = `wrong checksum for ${description} (table ${name})`;
    expect(() => table.rows("")).toThrow(expect.objectContaining({ part: "records", message }));
  },
);

test("the store stays usable if adding checksums is rolled back", () => {
  const disk = new Disk();
  const store = new Store(storageOn(disk));
  store.setState("identity", { name: "coordinator-1", incarnation: "1" });
  disk.exec("CREATE TRIGGER failing BEFORE INSERT ON state BEGIN SELECT RAISE(ABORT, 'no space'); END", []);
  expect(() => store.addChecksums()).toThrow("no space");
  expect([store.schemaVersion, store.state("identity")?.v]).toEqual([3, 3]);
  disk.exec("DROP TRIGGER failing", []);
  store.addChecksums();
  expect(store.state("identity")?.v).toBe(4);
});

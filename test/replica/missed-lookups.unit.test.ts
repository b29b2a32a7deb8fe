/** Flips bits in the keys of a real database file, and checks that no lookup misses a row without noticing. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { Damage } from "../../src/replica/storage/damage.ts";
import type { StoredTable } from "../../src/replica/storage/record-kinds.ts";
import type { RecordTable } from "../../src/replica/storage/record-table.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { Disk, storageOn } from "./platform.ts";

const PAGE_BYTES = 4_096;
const BODY = JSON.stringify("x".repeat(150));
const NUMBERS = Array.from({ length: 80 }, (_, at) => 1_000 + at);
const KEYS = { operations: NUMBERS.map((number) => `key-${number}`), events: NUMBERS.map(String) };

const directory = mkdtempSync(join(tmpdir(), "troika-flips-"));
const file = join(directory, "database");
afterAll(() => rmSync(directory, { recursive: true }));

function withTable<Result>(kind: StoredTable, use: (table: RecordTable, disk: Disk) => Result): Result {
  const disk = new Disk(true, file);
  try {
    const store = new Store(storageOn(disk));
    if (!store.isChecksummed) store.addChecksums();
    return use(store.openRecords().tableSet.of(kind), disk);
  } finally {
    disk.database.close();
  }
}

const roots = Object.entries(KEYS).map(([kind, keys]) =>
  withTable(kind as StoredTable, (table, disk) => {
    for (const key of keys) table.put(key, BODY);
    disk.flush();
    const [row] = disk.exec(`SELECT rootpage FROM sqlite_master WHERE name = '${kind}_0'`, []).rows;
    return ((row as { rootpage: number }).rootpage - 1) * PAGE_BYTES;
  }),
);
const intact = readFileSync(file);

/** Each way to find a row. It returns whether it has. */
const LOOKUPS: Record<string, (table: RecordTable, key: string, previous: string) => boolean> = {
  "a single lookup": (table, key) => table.record(key) === BODY,
  "a batched lookup": (table, key) => table.shortBodies([key], BODY.length).get(key) === BODY,
  "a search": (table, key) => table.shortBodies([key], 0).has(key),
  "a range of records": (table, key, after) => table.first({ after }, 1)[0]?.key === key,
  "a range of keys": (table, key, after) => table.keysAfter(after, 1)[0] === key,
  "a deletion": (table, key) => table.deleteAll([key]) === 1,
};

// The first cell of an interior page has a child's page number, and then a key, which takes two bytes here.
const separator = (roots[1] ?? 0) + intact.readUInt16BE((roots[1] ?? 0) + 12) + 4 + 1;
describe.each([
  ["a row's key", "operations", intact.lastIndexOf("key-1030") + 6],
  ["an interior page", "events", separator],
] as const)("after a bit has flipped in %s", (_, kind, at) => {
  test.each(Object.entries(LOOKUPS))("%s finds its row, or reports damage", (__, finds) => {
    let reported = 0;
    for (const bit of [0, 1, 2, 3]) {
      const bytes = Buffer.from(intact);
      bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
      writeFileSync(file, bytes);
      withTable(kind, (table, disk) => {
        for (const [index, key] of KEYS[kind].entries()) {
          try {
            expect(finds(table, key, KEYS[kind][index - 1] ?? "0"), `${key}, bit ${bit}`).toBe(true);
          } catch (error) {
            if (!(error instanceof Damage)) throw error;
            reported++;
          }
          disk.lose();
        }
      });
    }
    expect(reported).toBeGreaterThan(0);
  });
});

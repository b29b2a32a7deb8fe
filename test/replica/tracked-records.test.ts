/**
 * Tests that storage errors can be told apart from state machine errors. A replica skips entries that make
 * the state machine throw, so it would diverge if it treated a local storage error the same way.
 */
import { expect, test } from "vitest";
import { Database } from "../../src/replica/storage/database.ts";
import { TrackedRecords } from "../../src/replica/storage/tracked-records.ts";
import { Disk, storageOn } from "./platform.ts";

const TASKS = [{ task_id: "a" }];

test.each<[string, (records: TrackedRecords) => unknown]>([
  ["get", (records) => records.get("operations", "a")],
  ["keys", (records) => records.keys("files", "", 1)],
  ["findTasks", (records) => [...records.findTasks(TASKS)]],
])("an SQL error in %s is attributed to the store", (_, read) => {
  const storage = storageOn(new Disk());
  const database = new Database(storage);
  const records = new TrackedRecords(database, 0);
  const error = new Error("disk I/O error");
  storage.sql.exec = () => {
    throw error;
  };
  expect(() => read(records)).toThrow(error);
  expect(database.errors.includes(error)).toBe(true);
});

test("an error in the body of a loop over records isn't attributed to the store", () => {
  const database = new Database(storageOn(new Disk()));
  const records = new TrackedRecords(database, 0);
  const error = new Error("a bug in the state machine");
  expect(() => {
    for (const _ of records.findTasks(TASKS)) throw error;
  }).toThrow(error);
  expect(database.errors.includes(error)).toBe(false);
});

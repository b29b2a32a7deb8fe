/** Tests when a failing replica restarts immediately, and when it backs off. */
import { expect, test } from "vitest";
import { FailureRecord } from "../../src/replica/storage/failure-record.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { Disk, storageOn } from "./platform.ts";

const ERROR = "Error: SQLITE_IOERR\n    at Object.exec";
const MINUTE_MS = 60_000;

function replica() {
  const disk = new Disk();
  const clock = { now: 1_000_000 };
  return {
    clock,
    disk,
    fail: (index: number) => new FailureRecord(new Store(storageOn(disk)), () => clock.now).add(index, ERROR),
    reason: () => new FailureRecord(new Store(storageOn(disk)), () => clock.now).reason,
  };
}

test("after three failures without progress, a replica waits a minute before each retry", () => {
  const { clock, fail, reason } = replica();
  fail(7);
  fail(7);
  expect(reason()).toBeUndefined();
  // A retry can fail at a lower index if it applies the log in different batches. That still counts as the
  // same failure.
  fail(6);
  expect(reason()).toContain("3 times in a row after log entry 6: Error: SQLITE_IOERR.");
  clock.now += MINUTE_MS;
  expect(reason()).toBeUndefined();
  fail(6);
  expect(reason()).toContain("4 times");
});

test("failures at increasing log indexes, or far apart in time, do not trigger the backoff", () => {
  const { clock, fail, reason } = replica();
  for (const index of [5, 6, 7, 8]) fail(index);
  expect(reason()).toBeUndefined();
  for (let failures = 1; failures <= 4; failures++) {
    clock.now += 11 * MINUTE_MS;
    fail(8);
  }
  expect(reason()).toBeUndefined();
});

test("deploying a different version clears the backoff", () => {
  const { disk, fail, reason } = replica();
  for (let failures = 1; failures <= 3; failures++) fail(7);
  expect(reason()).toBeDefined();
  disk.exec("UPDATE state SET body = replace(body, 'rules ', 'older rules ') WHERE key = 'failure'", []);
  expect(reason()).toBeUndefined();
});

/** Tests a cluster whose replicas share a thread, as they do in local development. */
import { afterEach, expect, test } from "vitest";
import { EVENT, Group, NAMES } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

/**
 * Counts the non-empty appends that each follower receives during `work`. Returns the counts in ascending
 * order.
 */
async function appendsDuring(work: () => Promise<void>): Promise<readonly number[]> {
  const appends = new Map(group.followers.map((name) => [name, 0]));
  const { watch } = group.platform;
  group.platform.watch = (call) => {
    watch(call);
    const hasEntries = call.messages.some(
      (message) => message.type === "append-request" && message.entries.length > 0,
    );
    if (hasEntries) appends.set(call.to, (appends.get(call.to) ?? 0) + 1);
  };
  await work();
  await group.time.pass(100);
  group.platform.watch = watch;
  return [...appends.values()].sort((a, b) => a - b);
}

async function writeTwenty(): Promise<void> {
  for (let count = 0; count < 20; count++) await group.apply(EVENT);
}

test("one follower receives each write immediately, and the other receives them in batches", async () => {
  group = await Group.founded({ sharedThread: true });
  const [few = 0, all] = await appendsDuring(writeTwenty);
  expect(all).toBe(20);
  expect(few).toBeGreaterThan(0);
  expect(few).toBeLessThan(12);
  group.release();
  group = await Group.founded();
  expect(await appendsDuring(writeTwenty)).toEqual([20, 20]);
});

test("a linearizable read at any replica includes the last write", async () => {
  group = await Group.founded({ sharedThread: true });
  for (let round = 0; round < 5; round++) {
    for (const name of NAMES) {
      const { index } = await group.apply(EVENT);
      const begun = group.time.now;
      const read = await group.time.outcome(group.read(name));
      expect(read.type === "answer" && read.applied_index).toBeGreaterThanOrEqual(index);
      // The read must not wait for the lagging follower's next batch.
      expect(group.time.now - begun).toBeLessThan(15);
    }
  }
});

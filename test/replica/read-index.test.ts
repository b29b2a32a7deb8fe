/** Tests when a replica may serve a linearizable read, and the limit on how many reads can be waiting. */
import { afterEach, describe, expect, test } from "vitest";
import { encodeResponse, type PeerMessage } from "../../src/protocol/codec.ts";
import { type Grant, ReadIndex } from "../../src/replica/consensus/read-index.ts";
import { createCore } from "./core.ts";
import { EVENT, Group } from "./harness.ts";
import { flushPromises } from "./time.ts";

describe("a linearizable read", () => {
  let group: Group;
  afterEach(() => group.release());

  test("sees every previously acknowledged write, at any replica", async () => {
    group = await Group.founded();
    for (const name of [group.leader, ...group.followers]) {
      const { index } = await group.apply(EVENT);
      const read = await group.time.outcome(group.read(name));
      expect(read.type === "answer" && read.applied_index).toBeGreaterThanOrEqual(index);
    }
  });

  test("takes only one call from a follower to the leader, and is still fast after the follower restarts", async () => {
    group = await Group.founded();
    const { platform, time } = group;
    const [name] = group.followers;
    await group.apply(EVENT);
    await time.pass(100);
    const heartbeat = new Promise<void>((resolve) => {
      platform.watchAnswer = (call) => call.to === name && resolve();
    });
    await time.outcome(heartbeat);
    const calls: string[] = [];
    platform.watch = ({ path }) => calls.push(path);
    await time.outcome(group.read(name));
    expect(calls).toEqual(["/peer/read-index"]);
    platform.instance(name).destroy();
    const began = time.now;
    await time.outcome(group.read(name));
    expect(time.now - began).toBeLessThan(15);
  });

  /**
   * This scenario tries to get a stale read confirmed by a superseded instance.
   *
   * The leader is partitioned but hasn't noticed, because one follower's delayed responses are still
   * arriving. The other follower's old instance has a pre-vote request in flight to the leader. Meanwhile,
   * its new instance helps elect another leader, which acknowledges a write.
   *
   * A read then starts a confirmation round at the old leader. That round could reach the old instance only
   * in the response to the pre-vote request, where older releases piggyback their heartbeats.
   */
  for (const version of ["this version", "an older one"]) {
    test(`is not confirmed by a superseded instance via a piggybacked heartbeat (leader runs ${version})`, async () => {
      group = await Group.founded();
      const { platform, time, leader, followers, seen } = group;
      const [superseded, slow] = followers;
      const old = platform.instance(superseded);
      platform.fate = (call) => {
        if (call.from.name === leader) return call.to === superseded ? "lost" : "arrives";
        if (call.from !== old) return call.to === leader ? "lost" : "arrives";
        if (call.to !== leader) return "lost";
        return call.carries("pre-vote-request") ? "kept" : "arrives";
      };
      await time.until("a pre-vote request", 1000, () => platform.kept.length > 0);
      platform.supersede(superseded);
      await time.outcome(group.call(superseded, "/observe", { what: "leadership" }));

      const slowSince = time.now;
      platform.latencyOfAnswer = ({ from, to }) =>
        from.name === leader && to === slow ? 1 + Math.min(700, 0.6 * (time.now - slowSince)) : 1;
      await time.pass(1200);
      const cut = platform.fate;
      platform.fate = (call) => (call.from.name === leader ? "lost" : cut(call));
      await time.until("another leader", 900, () => seen.leader !== leader && seen.commit > 0);
      const { index } = await group.apply(EVENT);

      const touches = old.touches;
      let heartbeats: readonly PeerMessage[] = [];
      platform.watch = ({ from, to, messages }) => {
        if (from.name === leader && to === superseded) heartbeats = messages;
      };
      const read = group.read(leader);
      await flushPromises();
      // Stall the leader until its next heartbeat is due, and then deliver the pre-vote request.
      time.skip(80);
      const request = platform.kept.at(-1);
      const carried = (await request?.deliver()) ?? [];
      if (version === "this version") request?.answer();
      else request?.answerWith(encodeResponse([...carried, ...heartbeats], { listening: false }));
      const outcome = await time.outcome(read);

      if (outcome.type === "answer") expect(outcome.applied_index).toBeGreaterThanOrEqual(index);
      else expect(outcome).toMatchObject({ type: "not-leader" });
      expect(carried.map(({ type }) => type)).toEqual(["pre-vote-response"]);
      expect(heartbeats.map(({ type }) => type)).toEqual(["heartbeat"]);
      // Sanity check: the old instance took part without touching storage, so it couldn't know that it was
      // superseded.
      expect(old).toMatchObject({ superseded: true, destroyed: false, touches });
    });
  }
});

/** Creates a follower's `ReadIndex`, with `askLeader` standing in for its call to the leader. */
function readsOf(askLeader: () => Promise<Grant>): ReadIndex {
  return new ReadIndex({
    ...createCore(),
    event: (input) => input(),
    askLeader,
    notLeader: () => ({ type: "not-leader", term: 0 }),
  });
}

test("a follower's read doesn't reuse an in-flight read index request, whose result could be stale", async () => {
  const first = Promise.withResolvers<Grant>();
  const responses = [first.promise, Promise.resolve<Grant>({ type: "granted", index: 8 })];
  const reads = readsOf(() => responses.shift() ?? Promise.reject(new Error("a third question")));
  const before = reads.grant();
  // Suppose that entry 8 is acknowledged here, after the leader granted the first read. The second read must
  // see it.
  const after = reads.grant();
  first.resolve({ type: "granted", index: 7 });
  expect(await Promise.all([before, after])).toEqual([
    { type: "granted", index: 7 },
    { type: "granted", index: 8 },
  ]);
});

describe("waiting reads", () => {
  const MAX = 10_000;
  const granted: Grant = { type: "granted", index: 1 };
  const full = { type: "unavailable", code: "overloaded" };

  /** Counts the promises that resolve without any time passing. */
  async function settled(promises: readonly Promise<unknown>[]): Promise<number> {
    let count = 0;
    for (const promise of promises) void promise.then(() => count++);
    await flushPromises();
    return count;
  }

  test("new reads are rejected while too many are waiting for the leader's response", async () => {
    const question = Promise.withResolvers<Grant>();
    const reads = readsOf(() => question.promise);
    const waiting = Array.from({ length: MAX }, () => reads.grant());
    expect(await settled(waiting)).toBe(0);
    expect(await reads.grant()).toMatchObject(full);
    question.resolve(granted);
    expect(await Promise.all(waiting)).toEqual(waiting.map(() => granted));
    expect(await reads.grant()).toEqual(granted);
  });

  test("a read completes only after the entries that it needs are applied", async () => {
    const reads = readsOf(() => Promise.resolve(granted));
    const waiting = [reads.waitUntilApplied(2, 60_000), reads.waitUntilApplied(3, 60_000)];
    reads.applied(2);
    expect(await settled(waiting)).toBe(1);
    reads.applied(3);
    expect(await Promise.all(waiting)).toEqual([true, true]);
  });

  test("reads that are waiting for entries to be applied also count toward the limit", async () => {
    const reads = readsOf(() => Promise.resolve(granted));
    const waiting = Array.from({ length: MAX }, () => reads.waitUntilApplied(2, 60_000));
    expect(await settled(waiting)).toBe(0);
    expect(await reads.grant()).toMatchObject(full);
    expect(await reads.grantAsLeader()).toMatchObject(full);
    reads.applied(2);
    expect(await Promise.all(waiting)).toEqual(waiting.map(() => true));
    expect(await reads.grant()).toEqual(granted);
  });
});

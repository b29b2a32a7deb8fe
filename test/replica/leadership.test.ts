/** Tests when lost messages and suspended replicas cause a leader change, and when they must not. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { decodeBatch } from "../../src/protocol/codec.ts";
import { EVENT, Group, NAMES } from "./harness.ts";

/**
 * The time allowed for electing a new leader: two maximum election timeouts, in case the first vote is split.
 */
const REPLACED_WITHIN_MS = 600 + 600;
const STALLS_MS = [160, 250, 320, 500, 2000];
/**
 * The one-way latency between replicas. It is high enough that, after a stall, the leader's heartbeat arrives
 * late even if it is sent immediately.
 */
const FAR_MS = 30;
/** Varying delays, so that stalls start at every point of the heartbeat interval. */
const PHASES_MS = Array.from({ length: 25 }, (_, phase) => 400 + 3 * phase);

let group: Group;
beforeEach(async () => {
  group = await Group.founded();
});
afterEach(() => group.release());

/** Stops the leader, and returns how long it takes until a new leader commits an entry. */
async function replaced(): Promise<number> {
  const { leader: before, seen } = group;
  await group.fault(before, "stop");
  const took = await group.time.until("another leader", 5000, () => {
    return seen.leader !== undefined && seen.leader !== before && seen.commit > 0;
  });
  await group.fault(before, "start");
  return took;
}

describe("network outages", () => {
  test("a 40 ms outage under load causes no election, and stalls writes for less than 140 ms", async () => {
    const { time, platform, seen } = group;
    const { term } = seen;
    let last = time.now;
    let longest = 0;
    const stop = group.load(8, ({ type }) => {
      if (type === "applied") last = time.now;
      longest = Math.max(longest, time.now - last);
    });
    await time.pass(100);
    for (let hiccup = 0; hiccup < 3; hiccup++) {
      // Drop the responses to in-flight calls too.
      platform.fate = () => "lost";
      platform.fateOfAnswer = () => "lost";
      await time.pass(40);
      platform.fate = () => "arrives";
      platform.fateOfAnswer = () => "arrives";
      await time.pass(200 + hiccup * 11);
    }
    stop();
    expect(seen.term).toBe(term);
    expect(longest).toBeLessThan(40 + 100);
  });

  test("isolating the leader for 200 ms causes no election", async () => {
    const { time, platform, seen, leader } = group;
    const { term } = seen;
    const stop = group.load(1);
    for (let hiccup = 0; hiccup < 8; hiccup++) {
      platform.fate = ({ from, to }) => (from.name === leader || to === leader ? "lost" : "arrives");
      await time.pass(200);
      platform.fate = () => "arrives";
      await time.pass(400 + hiccup * 11);
    }
    stop();
    expect(seen.term).toBe(term);
  });

  test("several calls failing at the same moment do not mark a peer as unreachable", async () => {
    const { time, platform, logs } = group;
    platform.latency = () => 5;
    const stop = group.load(16);
    for (let cut = 0; cut < 5; cut++) {
      await time.pass(50);
      platform.fateOfAnswer = () => "lost";
      await time.pass(6);
      platform.fateOfAnswer = () => "arrives";
    }
    stop();
    expect(logs.filter((line) => line.includes("unreachable"))).toEqual([]);
  });

  test("the leader reaches a follower within the stickiness period after a long partition heals", async () => {
    // Disable idling, because this test sends no writes that would keep the cluster awake.
    group.release();
    group = await Group.founded({ variables: { SLEEP_AFTER_MS: "0" } });
    const { time, platform, followers, seen } = group;
    const { term } = seen;
    const [lost] = followers;
    for (let round = 0; round < 6; round++) {
      platform.fate = ({ to, from }) => (to === lost || from.name === lost ? "lost" : "arrives");
      await time.pass(2000 + 37 * round);
      platform.fate = () => "arrives";
      const healed = time.now;
      platform.watchAnswer = (call) => {
        if (call.from.name === group.leader && call.to === lost) last ??= time.now;
      };
      let last: number | undefined;
      await time.until("an answer of the replica that was lost", 300, () => last !== undefined);
      expect(time.now - healed).toBeLessThan(300);
    }
    expect(seen.term).toBe(term);
  });
});

describe("suspended replicas", () => {
  for (const stall of STALLS_MS) {
    test(`suspending all replicas for ${stall} ms causes no election`, async () => {
      group.platform.latency = () => FAR_MS;
      const { term, leader } = group.seen;
      for (const phase of PHASES_MS) {
        await group.time.pass(phase);
        group.time.skip(stall);
      }
      await group.time.pass(1000);
      expect(group.seen).toMatchObject({ term, leader });
    });

    test(`suspending one follower for ${stall} ms causes no election`, async () => {
      group.platform.latency = () => FAR_MS;
      const { term, leader } = group.seen;
      for (const [at, phase] of PHASES_MS.entries()) {
        await group.time.pass(phase);
        group.time.stall(stall, group.followers[at % 2 === 0 ? 0 : 1]);
        await group.time.pass(stall);
      }
      await group.time.pass(1000);
      expect(group.seen).toMatchObject({ term, leader });
    });
  }

  test("no follower campaigns after all replicas were suspended for any time from 100 to 700 ms", async () => {
    group.platform.latency = () => FAR_MS;
    group.logs.length = 0;
    for (let stall = 100; stall <= 700; stall += 4) {
      await group.time.pass(400 + group.random.between(0, 75));
      group.time.skip(stall);
    }
    await group.time.pass(1000);
    expect(group.logs.filter((line) => line.includes("candidate"))).toEqual([]);
  });

  test("entry timestamps catch up with the true time after a suspension, and remain integers", async () => {
    const { time, platform, leader } = group;
    const stamp = async () => {
      await group.apply(EVENT);
      const [row] = platform
        .instance(leader)
        .disk.exec("SELECT body FROM log ORDER BY first DESC LIMIT 1", []).rows as { body: string }[];
      return decodeBatch(row?.body ?? "", "the last row").at(-1)?.time ?? Number.NaN;
    };
    time.skip(2000);
    const stamps: number[] = [];
    for (let second = 0; second < 25; second++) {
      await time.pass(1000);
      stamps.push(await stamp());
    }
    expect(stamps.every(Number.isInteger)).toBe(true);
    expect(time.now - (stamps.at(-1) ?? 0)).toBeLessThan(20);
  });

  test("a leader that is suspended for 2 s is replaced in time, and then becomes a follower", async () => {
    const { leader: before, time, seen } = group;
    time.stall(2000, before);
    const took = await time.until("another leader", 5000, () => seen.leader !== before && seen.commit > 0);
    expect(took).toBeLessThan(REPLACED_WITHIN_MS);
    const { term } = seen;
    await time.pass(4000);
    expect(seen.term).toBe(term);
    expect(await time.outcome(group.read(before))).toMatchObject({ type: "answer" });
  });

  test("a leader whose instance restarts is replaced without waiting for the election timeout", async () => {
    const { time, platform, seen } = group;
    for (let round = 0; round < 8; round++) {
      const { leader } = group;
      const { term } = seen;
      platform.instance(leader).destroy();
      const took = await time.until("the next term", 1_000, () => seen.term > term && seen.commit > 0);
      expect(took).toBeLessThan(250);
      expect(seen.leader).not.toBe(leader);
      await time.pass(300 + 11 * round);
    }
  });

  test("a stopped leader is replaced in time", async () => {
    for (let round = 0; round < 8; round++) {
      expect(await replaced()).toBeLessThan(REPLACED_WITHIN_MS);
      await group.time.pass(500);
    }
  });

  test("a stopped leader is replaced in time even if its followers were just suspended", async () => {
    for (let round = 0; round < 8; round++) {
      group.time.skip(2000);
      await group.time.pass(30 * round);
      expect(await replaced()).toBeLessThan(REPLACED_WITHIN_MS);
      await group.time.pass(500);
    }
  });

  test("a stopped leader is replaced even if its followers are suspended 80% of the time", async () => {
    const { leader: before, time, seen } = group;
    time.stall(60_000, before);
    const gone = time.now;
    const others = NAMES.filter((name) => name !== before);
    while ((seen.leader === before || seen.commit === 0) && time.now - gone < 5 * REPLACED_WITHIN_MS) {
      time.stall(160, ...others);
      await time.pass(200);
    }
    expect(time.now - gone).toBeLessThan(5 * REPLACED_WITHIN_MS);
  });
});

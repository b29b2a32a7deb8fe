/**
 * Tests what happens when one replica's state diverges. The real state machine is deterministic, so we mock
 * it to throw or return a different outcome on just one replica. The mock tells replicas apart by the order
 * in which they apply an entry, and the leader is always first.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { CAPACITY_FILE } from "../../src/config/storage-capacity.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import type { Outcome } from "../../src/state-machine/index.ts";
import { CrashTrigger } from "../support/crash-points.ts";
import { differences, recordsOf } from "../support/records.ts";
import { EVENT, Group, NAMES } from "./harness.ts";

const defect = vi.hoisted(() => ({ outcome: (real: unknown, _nth: number): unknown => real }));
/** How many times each event of kind "odd" has been applied, keyed by log index. */
const times = vi.hoisted(() => new Map<number, number>());
vi.mock("../../src/state-machine/apply-command.ts", async (original) => {
  const real = await original<typeof import("../../src/state-machine/apply-command.ts")>();
  const applyCommand: typeof real.applyCommand = (parts, command, place) => {
    const outcome = real.applyCommand(parts, command, place);
    if (command.type !== "append-event" || command.kind !== "odd") return outcome;
    const nth = (times.get(place.index) ?? 0) + 1;
    times.set(place.index, nth);
    return defect.outcome(outcome, nth) as Outcome;
  };
  return { ...real, applyCommand };
});

const ODD = { ...EVENT, kind: "odd" } as const;

/** Makes the state machine throw the `nth` time that an event of kind "odd" is applied. */
function failAt(nth: number): void {
  defect.outcome = (real, now) => {
    if (now === nth) throw new TypeError("this replica computes another result");
    return real;
  };
}

let group: Group;
beforeEach(() => times.clear());
afterEach(() => group.release());

const diskOf = (name: string) => group.platform.instance(name).disk;
const logged = (text: string) => group.logs.filter((line) => line.includes(text));

function observe(name: string, what: string): Promise<{ result: Record<string, unknown> }> {
  return group.time.outcome(group.call(name, "/observe", { what }));
}

async function expectEqualRecords(): Promise<void> {
  await group.time.pass(2_000);
  const taken = [];
  for (const name of NAMES) {
    const response = group.call<{ result: { checkpoint_index: number } }>(name, "/checkpoint", {});
    taken.push((await group.time.outcome(response)).result.checkpoint_index);
  }
  expect(new Set(taken).size, String(taken)).toBe(1);
  const [first, ...others] = NAMES.map((name) => recordsOf((query) => diskOf(name).exec(query, []).rows));
  if (first === undefined) throw new Error("a group has three replicas");
  for (const other of others) expect(differences(first, other)).toEqual([]);
}

describe("a follower whose state differs from the majority's", () => {
  /**
   * Makes a follower's state diverge, and blocks the snapshot transfer that would repair it until `heal` is
   * called.
   */
  async function differing(): Promise<{ readonly name: string; readonly heal: () => void }> {
    group = await Group.founded({ statesDiffer: true });
    const { platform, time } = group;
    platform.fate = ({ path }) => (path === "/peer/transfer" ? "lost" : "arrives");
    failAt(2);
    await group.apply(EVENT);
    await group.apply(ODD);
    await time.until("it is noticed", 2_000, () => logged("state: differs from").length > 0);
    const name = NAMES.find((one) => logged("state: differs from")[0]?.includes(`replica=${one}`));
    if (name === undefined) throw new Error(String(logged("state: differs from")));
    expect(name).not.toBe(group.leader);
    return {
      name,
      heal: () => {
        platform.fate = () => "arrives";
      },
    };
  }

  test("rejects reads with state-differs until it has copied the leader's state", async () => {
    const { name, heal } = await differing();
    for (const consistency of ["stale", "linearizable"]) {
      const query = { type: "workers", limit: 1 };
      const read = group.call(name, "/read", { query, consistency });
      expect(await group.time.outcome(read)).toMatchObject({ type: "unavailable", code: "state-differs" });
    }
    const { result: health } = await observe(name, "health");
    expect(health).toMatchObject({ status: "unhealthy", reason: expect.stringContaining("state") });
    const { result: cluster } = await observe(group.leader, "cluster");
    expect(cluster.warnings).toEqual([expect.stringContaining(`the state of ${name} differs`)]);
    expect((await observe(name, "metrics")).result).toContain(`troika_state_differs{node="${name}"} 1`);
    heal();
    await group.time.until("it answers again", 15_000, () => logged("serving requests again").length > 0);
    expect(await group.time.outcome(group.read(name))).toMatchObject({ type: "answer" });
    expect((await observe(name, "health")).result).toMatchObject({ status: "healthy" });
    // The leader learns of the recovery from the next heartbeat response.
    await group.time.pass(100);
    expect((await observe(group.leader, "cluster")).result.warnings).toEqual([]);
    await expectEqualRecords();
  });

  test("repairs its state under load without any write being rejected", async () => {
    const variables = { CHECKPOINT_ENTRIES: "40", LOG_TAIL_ENTRIES: "10", MAX_BATCH_ENTRIES: "4" };
    group = await Group.founded({ variables, statesDiffer: true });
    const refused: ProposeResponse[] = [];
    const stop = group.load(4, (response) => response.type !== "applied" && refused.push(response));
    await group.time.pass(500);
    failAt(3);
    await group.apply(ODD);
    await group.time.until("it answers again", 15_000, () => logged("serving requests again").length > 0);
    await group.time.pass(500);
    stop();
    expect(refused).toEqual([]);
    await expectEqualRecords();
  });

  test("keeps compacting its log while the repair waits for disk space", async () => {
    let capacity = 1_000_000;
    const folder = {
      fetch: async (url: string) =>
        url.endsWith(CAPACITY_FILE) ? new Response(`${capacity}`) : new Response(null, { status: 404 }),
    };
    const variables = { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0", TOKEN_FOLDER: folder as never };
    group = await Group.founded({ variables, statesDiffer: true });
    failAt(2);
    await group.apply(EVENT);
    await group.apply(ODD);
    await group.time.until("it waits", 15_000, () => logged("The repair needs").length > 0);
    for (let count = 0; count < 100; count++) await group.apply(EVENT);
    for (const name of NAMES) expect(diskOf(name).exec("SELECT * FROM log", []).rows.length).toBeLessThan(20);
    capacity = 1e9;
    await group.time.until("it answers again", 15_000, () => logged("serving requests again").length > 0);
    await expectEqualRecords();
  });

  test("does not become the leader, even after a restart", async () => {
    const { name } = await differing();
    group.platform.instance(name).destroy();
    const read = group.call(name, "/read", { query: { type: "workers", limit: 1 }, consistency: "stale" });
    expect(await group.time.outcome(read)).toMatchObject({ code: "state-differs" });
    const before = group.leader;
    await group.fault(before, "stop");
    const others = NAMES.filter((one) => one !== name && one !== before);
    await group.time.until("another one leads", 10_000, () =>
      others.some((one) => one === group.seen.leader),
    );
    expect((await group.apply(EVENT)).outcome).toMatchObject({ type: "event-appended", seq: 3 });
  });

  test("is not reelected after a restart, even if it was the last leader", async () => {
    // The last leader of an idle group campaigns as soon as it wakes.
    group = await Group.founded({ statesDiffer: true, variables: { SLEEP_AFTER_MS: "1000" } });
    const { leader, platform, time } = group;
    platform.fate = ({ path }) => (path === "/peer/transfer" ? "lost" : "arrives");
    await time.pass(2_000);
    diskOf(leader).exec("INSERT INTO state (key, body) VALUES (?, ?)", ["differs", '{"v":3,"index":1}']);
    platform.instance(leader).destroy();
    const others = group.followers;
    for (const name of [leader, ...others]) void group.read(name);
    await time.until("another one leads", 10_000, () => others.some((one) => one === group.seen.leader));
    expect((await group.apply(EVENT)).outcome).toMatchObject({ type: "event-appended" });
    await time.pass(2_000);
    expect(group.leader).not.toBe(leader);
  });
});

test("a diverged replica repairs its state from a follower if no other replica can win the election", async () => {
  group = await Group.founded({ statesDiffer: true });
  const { platform, time, leader } = group;
  const away = { transfers: true, other: "" };
  platform.fate = ({ path, from, to }) =>
    (away.transfers && path === "/peer/transfer") || [from.name, to].includes(away.other)
      ? "lost"
      : "arrives";
  failAt(2);
  await group.apply(EVENT);
  await group.apply(ODD);
  await time.until("it is noticed", 2_000, () => logged("state: differs from").length > 0);
  const wrong = NAMES.find((name) => logged("state: differs from")[0]?.includes(`replica=${name}`));
  away.other = group.followers.find((name) => name !== wrong) ?? "";
  // Only the leader and the diverged replica receive this entry.
  await group.apply(EVENT);
  await group.fault(leader, "stop");
  away.other = "";
  away.transfers = false;
  await time.until("it leads", 20_000, () => group.seen.leader === wrong);
  expect(logged("serving requests again")).toHaveLength(1);
  expect((await group.apply(EVENT)).outcome).toMatchObject({ seq: 4 });
});

test("a diverged replica converges even if it crashes at any step of the repair", async () => {
  group = await Group.founded({ statesDiffer: true });
  const { platform, time } = group;
  const ends = ["aborted", "aborted, unflushed", "killed"] as const;
  failAt(2);
  await group.apply(EVENT);
  const passed = new Set<string>();
  for (let at = 1; ; at++) {
    const respondsAgain = () => logged("serving requests again").length;
    const strike = new CrashTrigger(at, (step) => /CREATE|DROP|state (?:checkpoint|differs)/.test(step), 1);
    await group.apply(ODD);
    await time.until("it is noticed", 5_000, () => logged("state: differs from").length === at);
    const wrong = NAMES.find((name) => logged("state: differs from")[at - 1]?.includes(`replica=${name}`));
    platform.strike = ({ name }, step) =>
      name === wrong && strike.hits(step) ? ends[at % ends.length] : undefined;
    // Keep sending requests, because a killed process restarts only when it receives one.
    while (respondsAgain() < at) {
      void group.propose(EVENT).catch(() => {});
      await time.pass(500);
    }
    platform.strike = () => undefined;
    for (const step of strike.passed) passed.add(step);
    await expectEqualRecords();
    if (!strike.done) break;
  }
  expect([...passed]).toEqual(expect.arrayContaining(["INSERT state checkpoint", "DELETE state differs"]));
});

test("a diverged leader transfers leadership and then repairs its state", async () => {
  group = await Group.founded({ statesDiffer: true });
  const before = group.leader;
  const { term } = group.seen;
  failAt(1);
  await group.apply(EVENT);
  await group.apply(ODD);
  await group.time.until("it answers again", 15_000, () => logged("serving requests again").length > 0);
  expect(group.leader).not.toBe(before);
  expect(group.seen.term).toBe(term + 1);
  expect(logged("stopping this instance")).toEqual([]);
  expect((await group.apply(EVENT)).outcome).toMatchObject({ type: "event-appended", seq: 3 });
  await expectEqualRecords();
});

test("if all three replicas diverge, they keep serving requests and report the disagreement", async () => {
  group = await Group.founded({ statesDiffer: true });
  defect.outcome = (real, nth) => ({ ...(real as object), seq: nth * 100 });
  await group.apply(ODD);
  await group.time.pass(2_000);
  expect(await group.apply(EVENT)).toMatchObject({ type: "applied" });
  for (const name of NAMES)
    expect(await group.time.outcome(group.read(name))).toMatchObject({ type: "answer" });
  const { result } = await observe(group.leader, "cluster");
  const followers = NAMES.filter((name) => name !== group.leader);
  expect(result.warnings).toEqual(
    followers.map((name) =>
      expect.stringContaining(`${name} differs from the leader's, and no majority agrees`),
    ),
  );
  expect(logged("no majority agrees").length).toBe(1);
});

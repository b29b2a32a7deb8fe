/**
 * Measures, in virtual time, how long membership changes and leadership transfers delay writes.
 * test/cluster/contract-cluster.test.ts checks on real workerd that no write is lost.
 */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { Change } from "../../src/protocol/rpc.ts";
import type { ChangeResponse } from "../../src/replica/membership/leadership-transfer.ts";
import { Group, NAMES } from "./harness.ts";
import { ELSEWHERE } from "./platform.ts";

/** Keeps the log so short that a new replica needs a snapshot. */
const SHORT_LOG = { CHECKPOINT_ENTRIES: "40", LOG_TAIL_ENTRIES: "10", MAX_BATCH_ENTRIES: "4" };
/** The longest delay that counts as negligible, which is a few simulated round trips and flushes. */
const HARDLY_MS = 50;

let group: Group;
let stop: () => void;
let longestMs: number;
let last: number;
let acknowledged: number[];
beforeEach(async () => {
  group = await Group.founded({ variables: SHORT_LOG });
  acknowledged = [];
  longestMs = 0;
  last = group.time.now;
  stop = group.load(3, (response) => {
    if (response.type !== "applied" || response.outcome.type !== "event-appended") return;
    acknowledged.push(response.outcome.seq);
    longestMs = Math.max(longestMs, group.time.now - last);
    last = group.time.now;
  });
  await group.time.pass(500);
  longestMs = 0;
});
afterEach(() => {
  stop();
  group.release();
});

/**
 * Sends a membership change the way the router does. It follows leader hints, and retries a promotion until
 * the learner has caught up.
 */
async function change(wanted: Change): Promise<ChangeResponse> {
  const { time } = group;
  for (const until = time.now + 20_000; ; await time.pass(20)) {
    const asked = group.call<ChangeResponse>(group.leader, "/membership", wanted);
    const response = await time.outcome(asked.catch((): ChangeResponse => ({ type: "stopped" })));
    const again =
      response.type === "not-leader" ||
      response.type === "outcome-unknown" ||
      response.type === "stopped" ||
      (response.type === "change-refused" && response.code === "learner-behind");
    if (!again || time.now > until) return response;
  }
}

/** Runs `work`, waits for writes to resume, and returns the longest gap between acknowledged writes. */
async function gap(work: () => Promise<unknown>): Promise<number> {
  longestMs = 0;
  last = group.time.now;
  await work();
  const before = acknowledged.length;
  await group.time.until("writes go on", 5_000, () => acknowledged.length > before + 10);
  return longestMs;
}

async function grow(name: string): Promise<void> {
  expect(await change({ change: "add", node_id: name })).toMatchObject({ type: "changed", node_id: name });
  expect(await change({ change: "promote", node_id: name })).toMatchObject({ type: "changed" });
}

function expectNothingLost(): void {
  const seqs = acknowledged.toSorted((a, b) => a - b);
  expect(new Set(seqs).size).toBe(seqs.length);
  expect(seqs.length).toBeGreaterThan(100);
}

describe("writes are not delayed", () => {
  test("while the cluster grows from three to five replicas and sends snapshots to the new ones", async () => {
    const growing = gap(async () => {
      await grow("coordinator-4");
      await grow("coordinator-5");
    });
    expect(await growing).toBeLessThan(HARDLY_MS);
    const taken = group.logs.filter((line) => line.includes("snapshot: installed"));
    expect(taken).toHaveLength(2);
    expectNothingLost();
  });

  test("while a follower is removed", async () => {
    const [gone] = group.followers;
    expect(await gap(() => change({ change: "remove", node_id: gone }))).toBeLessThan(HARDLY_MS);
    expectNothingLost();
  });

  test("while a lost replica is replaced", async () => {
    const [lost] = group.followers;
    group.platform.wipe(lost);
    await group.time.pass(2_000);
    expect(await gap(() => grow(lost))).toBeLessThan(HARDLY_MS);
    expectNothingLost();
  });
});

test("a promotion waits for the learner to install a snapshot", async () => {
  const { platform, time, leader } = group;
  stop();
  platform.latency = ({ path }) => (path === "/peer/transfer" ? 150 : 1);
  const added = await change({ change: "add", node_id: "coordinator-4" });
  expect(added).toMatchObject({ type: "changed" });
  const promote = { change: "promote", node_id: "coordinator-4" } as const;
  const began = time.now;
  const asked = group.call<ChangeResponse>(leader, "/membership", promote);
  expect(await time.outcome(asked)).toMatchObject({ type: "changed", node_id: "coordinator-4" });
  expect(time.now - began).toBeGreaterThan(600);
});

describe("writes resume without waiting for an election timeout", () => {
  test("while leadership is transferred", async () => {
    const { leader, seen } = group;
    const { term } = seen;
    const waited = await gap(async () => {
      const response = await change({ change: "transfer" });
      expect(response).toMatchObject({ type: "transferred", term: term + 1 });
    });
    expect(waited).toBeLessThan(2 * HARDLY_MS);
    expect(group.leader).not.toBe(leader);
    expectNothingLost();
  });

  test("while leadership is transferred to a replica that must catch up first", async () => {
    const [successor] = group.followers;
    group.platform.fate = ({ to }) => (to === successor ? "lost" : "arrives");
    await group.time.pass(200);
    const asked = group.call<ChangeResponse>(group.leader, "/membership", {
      change: "transfer",
      to: successor,
    });
    await group.time.pass(200);
    group.platform.fate = () => "arrives";
    expect(await group.time.outcome(asked)).toMatchObject({ type: "transferred", leader: successor });
    expectNothingLost();
  });

  test("while the leader is removed, which transfers leadership first", async () => {
    const { leader } = group;
    const waited = await gap(async () => {
      expect(await change({ change: "remove", node_id: leader })).toMatchObject({ type: "changed" });
    });
    expect(waited).toBeLessThan(4 * HARDLY_MS);
    expect(NAMES.filter((name) => name !== leader)).toContain(group.leader);
    await group.time.pass(1_000);
    const { result } = await group.time.outcome(
      group.call<{ result: { reason?: string } }>(leader, "/observe", { what: "health" }),
    );
    expect(result.reason).toContain("removed");
    expectNothingLost();
  });
});

test("a newly added replica is promoted on the first attempt, even if it replaces the leader", async () => {
  for (const [nodeId, address] of [
    ["coordinator-4", "REPLICA"],
    [group.leader, "REPLICA_2"],
  ] as const) {
    expect(await change({ change: "add", node_id: nodeId, address })).toMatchObject({ type: "changed" });
    const promote = () =>
      group.time.outcome(
        group.call<ChangeResponse>(group.leader, "/membership", { change: "promote", node_id: nodeId }),
      );
    let response = await promote();
    // A leader that is being replaced transfers leadership first, so retry at the new leader.
    if (response.type === "not-leader") response = await promote();
    expect(response).toMatchObject({ type: "changed", node_id: nodeId });
  }
});

describe("a leader that is being replaced serves requests again after transferring leadership", () => {
  test("even if the promotion of its replacement is rejected", async () => {
    const { leader, time, platform } = group;
    const replacement = leader + ELSEWHERE;
    const added = await change({ change: "add", node_id: leader, address: "REPLICA_2" });
    expect(added).toMatchObject({ type: "changed" });
    await time.pass(1_000);
    // Only the old leader can reach the replacement, so the new leader rejects the promotion.
    platform.fate = ({ from, to }) => (to === replacement && from.name !== leader ? "lost" : "arrives");
    const promote = { change: "promote", node_id: leader } as const;
    const asked = group.call<ChangeResponse>(leader, "/membership", promote);
    expect(await time.outcome(asked)).toMatchObject({ type: "not-leader" });
    await time.until("another leader", 1_000, () => group.leader !== leader);
    const repeated = group.call<ChangeResponse>(group.leader, "/membership", promote);
    expect(await time.outcome(repeated)).toMatchObject({ type: "change-refused", code: "learner-behind" });
    expect(await time.outcome(group.read(leader))).toMatchObject({ type: "answer" });
  });
});

interface View {
  readonly leader: string | null;
  readonly asleep: boolean;
  readonly warnings: readonly string[];
  readonly members: readonly { readonly node_id: string; readonly reachable: boolean | null }[];
}

async function viewOf(name: string): Promise<View> {
  const looked = group.call<{ result: View }>(name, "/observe", { what: "cluster" });
  return (await group.time.outcome(looked)).result;
}

describe("an idle group", () => {
  const HOUR_MS = 3_600_000;

  beforeEach(async () => {
    stop();
    await group.time.pass(HOUR_MS);
  });

  test("reports all members as reachable without waking", async () => {
    const { leader } = group;
    for (const name of NAMES) {
      const view = await viewOf(name);
      expect(view).toMatchObject({ asleep: true, leader, warnings: [] });
      expect(view.members.map(({ reachable }) => reachable)).not.toContain(false);
    }
    for (const name of NAMES) group.platform.instance(name).destroy();
    await group.time.pass(HOUR_MS);
    for (const name of NAMES) {
      const view = await viewOf(name);
      expect(view).toMatchObject({ asleep: true, leader, warnings: [] });
      expect(view.members.filter(({ reachable }) => reachable !== null)).toMatchObject([{ node_id: name }]);
    }
  });

  test("wakes for membership changes and transfers, and still reports all members as reachable", async () => {
    const { leader } = group;
    expect(await change({ change: "transfer" })).toMatchObject({ type: "transferred" });
    expect(group.leader).not.toBe(leader);
    await group.time.pass(HOUR_MS);
    await grow("coordinator-4");
    await group.time.pass(HOUR_MS);
    const [gone] = group.followers;
    expect(await change({ change: "remove", node_id: gone })).toMatchObject({ type: "changed" });
    await group.time.pass(HOUR_MS);
    const view = await viewOf(group.leader);
    expect(view).toMatchObject({ asleep: true, warnings: [] });
    expect(view.members).toHaveLength(3);
  });
});

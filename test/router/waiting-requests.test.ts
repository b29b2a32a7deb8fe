/** Tests that many requests which wait for a leader leave the replicas enough time to elect one. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { encode } from "../../src/protocol/json-text.ts";
import { startAttempt } from "../../src/router/cluster-client/call.ts";
import { FORWARD_MS } from "../../src/router/cluster-client/cluster-client.ts";
import { knowLeader } from "../../src/router/cluster-client/find-leader.ts";
import { type ForwardCall, forward } from "../../src/router/cluster-client/leader-request.ts";
import { ObservationCache } from "../../src/router/cluster-client/observation-cache.ts";
import {
  applied,
  broken,
  type FakeGroup,
  fakeGroup,
  NAMES,
  noLeader,
  notLeader,
  PROPOSE,
  timed,
} from "./fake-group.ts";

const REQUESTS = 500;
/** Not a multiple of the interval between the probes of long polls, which would hide their delay. */
const ELECTED_MS = 3_100;
const READ = { writes: false };
const LONG_POLL = { writes: false, wait_ms: 1_000 };

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

function leaderless(): FakeGroup {
  const fake = fakeGroup();
  for (const name of NAMES) {
    fake.behave(name, () => notLeader());
    fake.observed(name, { term: 1 });
  }
  return fake;
}

function electing(): FakeGroup {
  const fake = leaderless();
  setTimeout(() => {
    for (const name of NAMES) fake.behave(name, () => notLeader("coordinator-3", 2));
    fake.behave("coordinator-3", () => applied(1));
    fake.observed("coordinator-3", { term: 2, leads: true, ready: true });
  }, ELECTED_MS);
  return fake;
}

/** Forwards `count` requests at once. Returns the types of their results or errors, and the time that all took. */
async function forwardMany({ group }: FakeGroup, count: number, call: Partial<ForwardCall<unknown>> = {}) {
  const one = () =>
    forward(group, {
      attempt: (replica) =>
        startAttempt(group.transport, replica, "/propose", encode(PROPOSE), { request_id: "r" }),
      request_id: "r",
      writes: true,
      deadline: Date.now() + FORWARD_MS + (call.wait_ms ?? 0),
      ...call,
    });
  const { result, ms } = await timed(Promise.all(Array.from({ length: count }, one)));
  return { outcomes: [...new Set(result.map((given) => ("code" in given ? given.code : given.type)))], ms };
}

describe.each([
  ["writes", {}],
  ["reads", READ],
  ["long polls", LONG_POLL],
])("%s that wait for an election", (_, call) => {
  it("spread out their retries if there are hundreds, and all reach the new leader", async () => {
    const fake = electing();
    const { outcomes, ms } = await forwardMany(fake, REQUESTS, call);
    expect(outcomes).toEqual(["answer"]);
    const retries = fake.calls.filter(({ at }) => at >= 1_000 && at < 3_000);
    expect(retries.length / 2).toBeGreaterThan(450);
    expect(retries.length / 2).toBeLessThan(550);
    expect(ms - ELECTED_MS).toBeLessThanOrEqual(1_000);
  });

  it("reach the new leader within one backoff if there are few", async () => {
    const { outcomes, ms } = await forwardMany(electing(), 20, call);
    expect(outcomes).toEqual(["answer"]);
    expect(ms - ELECTED_MS).toBeLessThanOrEqual(245);
  });
});

it("hundreds of waiting writes set only a few thousand timers a second", async () => {
  const setTimer = vi.spyOn(globalThis, "setTimeout");
  expect((await forwardMany(leaderless(), REQUESTS)).outcomes).toEqual(["no-leader"]);
  expect(setTimer.mock.calls.length / FORWARD_MS).toBeLessThan(3);
});

it.each([
  ["reads", READ],
  ["long polls", LONG_POLL],
])(
  "thousands of %s reach a follower within a second if the router can't reach the leader",
  async (_, call) => {
    const fake = fakeGroup();
    fake.behave("coordinator-1", broken);
    for (const name of NAMES.slice(1)) {
      fake.behave(name, () => applied(1));
      fake.observed(name, { term: 1, leader: "coordinator-1" });
    }
    const { outcomes, ms } = await forwardMany(fake, 2_000, call);
    expect(outcomes).toEqual(["answer"]);
    expect(ms).toBeLessThanOrEqual(1_000);
  },
);

it("hundreds of waiting writes all report why a replica can't take part", async () => {
  const fake = leaderless();
  fake.behave("coordinator-3", () => ({ ...noLeader, code: "storage-lost" }));
  expect((await forwardMany(fake, REQUESTS)).outcomes).toEqual(["storage-lost"]);
});

it("a read moves on from an unreachable leader, even if writes keep being redirected to it", async () => {
  const fake = fakeGroup("coordinator-1");
  fake.behave("coordinator-1", (call) => {
    setTimeout(() => knowLeader(fake.group.hint, "coordinator-1", 1), 1);
    return broken(call);
  });
  fake.behave("coordinator-2", () => applied(1));
  expect((await fake.forward(READ)).result).toMatchObject({ type: "answer" });
  expect(fake.calls.map(({ replica }) => replica)).toEqual(["coordinator-1", "coordinator-2"]);
});

it("hundreds of health checks get their shared result promptly", async () => {
  const cache = new ObservationCache();
  const observe = () => new Promise((resolve) => setTimeout(resolve, 10, "found"));
  const checks = Array.from({ length: REQUESTS }, () => cache.get("leader", observe));
  expect(await timed(Promise.all(checks))).toEqual({ result: Array(REQUESTS).fill("found"), ms: 20 });
});

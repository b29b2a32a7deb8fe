/** Tests that many requests which wait for a leader leave the replicas enough time to elect one. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { encode } from "../../src/protocol/json-text.ts";
import { startAttempt } from "../../src/router/cluster-client/call.ts";
import { FORWARD_MS } from "../../src/router/cluster-client/cluster-client.ts";
import { type ForwardCall, forward } from "../../src/router/cluster-client/leader-request.ts";
import { ObservationCache } from "../../src/router/cluster-client/observation-cache.ts";
import {
  applied,
  broken,
  type FakeGroup,
  fakeGroup,
  NAMES,
  notLeader,
  PROPOSE,
  timed,
} from "./fake-group.ts";

const REQUESTS = 500;
const ELECTED_MS = 2_000;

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

function forwardMany({ group }: FakeGroup, call: Partial<ForwardCall<unknown>>) {
  const one = () =>
    forward(group, {
      attempt: (replica) =>
        startAttempt(group.transport, replica, "/propose", encode(PROPOSE), { request_id: "r" }),
      request_id: "r",
      writes: true,
      deadline: Date.now() + FORWARD_MS,
      ...call,
    });
  return timed(Promise.all(Array.from({ length: REQUESTS }, one)));
}

it.each([
  ["writes", {}],
  ["reads", { writes: false }],
  ["long polls", { writes: false, wait_ms: 1_000 }],
])("%s take turns to retry while there is no leader, and all reach the new one", async (_, call) => {
  const fake = leaderless();
  setTimeout(() => {
    for (const name of NAMES) fake.behave(name, () => notLeader("coordinator-3", 2));
    fake.behave("coordinator-3", () => applied(1));
    fake.observed("coordinator-3", { term: 2, leads: true, ready: true });
  }, ELECTED_MS);
  const { result, ms } = await forwardMany(fake, call);
  expect(result.filter(({ type }) => type !== "answer")).toEqual([]);
  const retries = fake.calls.filter(({ at }) => at > 0 && at < ELECTED_MS);
  expect(retries.length).toBeLessThanOrEqual(ELECTED_MS / 20);
  expect(ms - ELECTED_MS).toBeLessThanOrEqual(1_100);
});

it("hundreds of waiting writes set only a few thousand timers a second", async () => {
  const setTimer = vi.spyOn(globalThis, "setTimeout");
  const { result } = await forwardMany(leaderless(), {});
  expect(result).toEqual(Array(REQUESTS).fill(expect.objectContaining({ code: "no-leader" })));
  expect(setTimer.mock.calls.length / FORWARD_MS).toBeLessThan(3);
});

it("after a broken connection, writes return to the same leader as soon as a probe finds it", async () => {
  const fake = fakeGroup("coordinator-1");
  fake.behave("coordinator-1", broken);
  setTimeout(() => {
    fake.behave("coordinator-1", () => applied(1));
    for (const name of NAMES) fake.observed(name, { leads: name === "coordinator-1", ready: true });
  }, 200);
  const { result, ms } = await forwardMany(fake, {});
  expect(result.filter(({ type }) => type !== "answer")).toEqual([]);
  expect(ms).toBeLessThanOrEqual(200 + REQUESTS + 100);
});

it.each([
  ["stale reads", { stale: true }],
  ["reads of one replica", { first: "coordinator-2", only: true }],
])("%s don't wait for each other's retries, because they need no leader", async (_, call) => {
  const fake = leaderless();
  setTimeout(() => fake.behave("coordinator-2", () => applied(1)), 10);
  const { result, ms } = await forwardMany(fake, { writes: false, ...call });
  expect(result.filter(({ type }) => type !== "answer")).toEqual([]);
  expect(ms).toBeLessThanOrEqual(85);
});

it("waiting long polls don't delay a health check that shares their probe", async () => {
  const cache = new ObservationCache();
  const observe = () => new Promise((resolve) => setTimeout(resolve, 10, "found"));
  for (let poll = 0; poll < REQUESTS; poll++) void cache.newerThan(0, "leader", observe, 1_000, 1_000);
  expect(await timed(cache.get("leader", observe))).toEqual({ result: "found", ms: 20 });
});

/** Tests how the router gets a request to the leader when replicas fail, decline it or don't respond. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { encode } from "../../src/protocol/json-text.ts";
import { startAttempt } from "../../src/router/cluster-client/call.ts";
import { FORWARD_MS } from "../../src/router/cluster-client/cluster-client.ts";
import { probeLeader } from "../../src/router/cluster-client/find-leader.ts";
import { forward } from "../../src/router/cluster-client/leader-request.ts";
import { overloadedError } from "../support/production-rules.ts";
import {
  applied,
  broken,
  fakeGroup,
  hang,
  NAMES,
  type Name,
  noLeader,
  notLeader,
  PROPOSE,
  respondAfter,
  timed,
} from "./fake-group.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

describe("a read that needs a damaged record", () => {
  const damaged = { type: "unavailable", code: "storage-damaged", detail: "damaged", retry_after_ms: 1_000 };

  it("goes to a follower, even though the leader is still ready and the first follower is down", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.observed("coordinator-1", { leads: true, ready: true, term: 1 });
    fake.behave("coordinator-1", () => damaged);
    fake.behave("coordinator-2", broken);
    fake.behave("coordinator-3", () => applied(1));
    expect((await fake.forward({ writes: false })).result).toMatchObject({ replica: "coordinator-3" });
  });

  it("fails with the replica's explanation, and few calls, if every copy is damaged", async () => {
    const fake = fakeGroup("coordinator-1");
    for (const name of NAMES) fake.behave(name, () => damaged);
    expect((await fake.forward({ writes: false })).result).toEqual(damaged);
    expect(fake.calls.length).toBeLessThan(FORWARD_MS / 20);
  });
});

describe("finding the leader", () => {
  it("sends the request to the last known leader first", async () => {
    const fake = fakeGroup("coordinator-2");
    fake.behave("coordinator-2", () => applied(7));
    const { result, ms } = await fake.forward();
    expect(result).toEqual({ type: "answer", value: applied(7), replica: "coordinator-2" });
    expect(fake.calls.map(({ replica }) => replica)).toEqual(["coordinator-2"]);
    expect(ms).toBe(0);
  });

  it("follows a leader hint immediately, caches it and logs it", async () => {
    const fake = fakeGroup();
    fake.behave("coordinator-1", () => notLeader("coordinator-3", 4));
    fake.behave("coordinator-3", () => applied(1));
    const { result, ms } = await fake.forward();
    expect(result.type).toBe("answer");
    expect(ms).toBe(0);
    expect(fake.group.hint.leader).toBe("coordinator-3");
    expect(fake.logs).toEqual([
      { request_id: "r-1", message: "redirect", from: "coordinator-1", to: "coordinator-3", term: 4 },
    ]);
  });

  it("backs off between rounds if replicas redirect to each other in a loop", async () => {
    const fake = fakeGroup();
    fake.behave("coordinator-1", () => notLeader("coordinator-2"));
    fake.behave("coordinator-2", () => notLeader("coordinator-1"));
    fake.behave("coordinator-3", () => notLeader("coordinator-1"));
    const { result } = await fake.forward();
    expect(result).toMatchObject({ type: "unavailable", code: "no-leader" });
    expect(fake.calls.length).toBeLessThan(FORWARD_MS / 5);
  });

  it("follows a hint to an unknown replica, because the group may have grown", async () => {
    const fake = fakeGroup();
    fake.behave("coordinator-1", () => ({ type: "not-leader", leader: "coordinator-4", term: 1 }));
    fake.behave("coordinator-4", () => applied(1));
    const { result } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-4" });
  });

  it("does not follow a hint with an invalid name", async () => {
    const fake = fakeGroup();
    fake.behave("coordinator-1", () => ({ type: "not-leader", leader: "not-a-replica", term: 1 }));
    fake.behave("coordinator-2", () => applied(1));
    const { result } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-2" });
  });

  it("tries the next replica after a short, jittered delay if a call throws", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", broken);
    fake.behave("coordinator-2", () => applied(1));
    const { result, ms } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-2" });
    expect(ms).toBeGreaterThanOrEqual(20);
    expect(ms).toBeLessThanOrEqual(85);
  });

  it("cuts a backoff short when a new leader is elected", async () => {
    vi.spyOn(Math, "random").mockReturnValue(0.99);
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", broken);
    for (const name of ["coordinator-2", "coordinator-3"] as const) {
      fake.behave(name, () => notLeader("coordinator-1"));
      fake.observed(name, { term: 4, leader: "coordinator-1" });
    }
    setTimeout(() => {
      fake.behave("coordinator-3", () => applied(9));
      fake.observed("coordinator-3", { term: 5, leads: true, ready: true });
    }, 300);
    const { result, ms } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-3" });
    expect(ms).toBeLessThanOrEqual(375);
  });

  it("cuts a backoff short when the same leader is reelected", async () => {
    vi.spyOn(Math, "random").mockReturnValue(0.99);
    for (const electedMs of [150, 200, 250, 300, 350, 400]) {
      const fake = fakeGroup("coordinator-1");
      fake.behave("coordinator-1", broken);
      for (const name of ["coordinator-2", "coordinator-3"] as const) {
        fake.behave(name, () => notLeader("coordinator-1", 4));
        fake.observed(name, { term: 4, leader: "coordinator-1" });
      }
      setTimeout(() => {
        fake.behave("coordinator-1", () => applied(9));
        fake.observed("coordinator-1", { term: 5, leads: true, ready: true });
      }, electedMs);
      const { result, ms } = await fake.forward();
      expect(result).toMatchObject({ type: "answer", replica: "coordinator-1" });
      expect(ms - electedMs).toBeLessThanOrEqual(75);
    }
  });

  it.each([0.25, 0.5, 0.99])(
    "waits out the backoff if the current leader keeps declining the request (jitter %d)",
    async (random) => {
      vi.spyOn(Math, "random").mockReturnValue(random);
      const fake = fakeGroup("coordinator-1");
      fake.observed("coordinator-1", { term: 5, leads: true, ready: true });
      for (const name of ["coordinator-2", "coordinator-3"] as const)
        fake.observed(name, { term: 5, leader: "coordinator-1" });
      await fake.forward();
      // The router may also try other replicas until it has confirmed that coordinator-1 is still the leader.
      const times = fake.calls.filter(({ replica }) => replica === "coordinator-1").map(({ at }) => at);
      const gaps = times.slice(1).map((at, nth) => at - (times[nth] ?? 0));
      // The backoff stops growing after the first few failures.
      expect(gaps.length).toBeGreaterThan(10);
      expect(Math.min(...gaps.slice(5))).toBeGreaterThanOrEqual(3 * (20 + 60 * random) - 1);
    },
  );

  it("tries the next replica after an invalid response", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", () => "crashed");
    fake.behave("coordinator-2", () => applied(1));
    expect((await fake.forward()).result).toMatchObject({ type: "answer", replica: "coordinator-2" });
  });

  it("tries the next replica after an invalid stream response", async () => {
    const fake = fakeGroup("coordinator-1");
    const stream = new Response("here");
    fake.behave("coordinator-1", () => new Response("crashed", { status: 500 }));
    fake.behave("coordinator-2", () => stream);
    const { result } = await fake.stream();
    expect(result).toEqual({ type: "answer", replica: "coordinator-2", value: stream });
  });

  it("tries the next replica when one is stopped", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", () => ({ type: "stopped" }));
    fake.behave("coordinator-2", () => applied(1));
    expect((await fake.forward()).result).toMatchObject({ type: "answer", replica: "coordinator-2" });
  });

  it("sends the same command with every attempt of a write", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", broken);
    fake.behave("coordinator-2", () => notLeader("coordinator-3"));
    fake.behave("coordinator-3", () => applied(1));
    await fake.forward();
    expect(fake.calls.map(({ body }) => body)).toEqual([PROPOSE, PROPOSE, PROPOSE]);
  });
});

describe("a probe during a deployment", () => {
  it("doesn't count a new learner toward the quorum, even if the leader doesn't list the voters", async () => {
    const fake = fakeGroup();
    const learner = "coordinator-4" as Name;
    const idle = { term: 4, leader: "coordinator-1", asleep: true } as const;
    fake.observed("coordinator-1", { ...idle, leads: true, ready: true });
    fake.observed("coordinator-2", idle);
    fake.observed(learner, { ...idle, voters: NAMES, learner: true });
    const group = { ...fake.group, names: [...NAMES, learner] };
    const { result } = await timed(probeLeader(group, { request_id: "r", timeout_ms: 300, grace_ms: 50 }));
    expect(result).toMatchObject({ name: "coordinator-1", ready: true });
  });
});

it("a probe doesn't count removed replicas toward a quorum", async () => {
  const fake = fakeGroup();
  for (const name of NAMES) fake.observed(name, { term: 0, successors: ["coordinator-4"] });
  const group = { ...fake.group, names: [...NAMES, "coordinator-4"] };
  const { result } = await timed(probeLeader(group, { request_id: "r", timeout_ms: 300, grace_ms: 50 }));
  expect(result).toMatchObject({ minority: true });
});

describe("overdue responses", () => {
  it("the router probes all replicas 100 ms after leader stickiness expires, and resends to the new leader", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", hang);
    fake.behave("coordinator-2", () => applied(9));
    fake.observed("coordinator-2", { term: 5, leads: true, ready: true, leader: "coordinator-2" });
    fake.observed("coordinator-3", { term: 5, leader: "coordinator-2" });
    const { result, ms } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-2" });
    expect(fake.observations.map(({ at }) => at)).toEqual([400, 400, 400]);
    expect(ms).toBeLessThanOrEqual(410);
    expect(fake.logs).toMatchObject([{ message: "redirect", to: "coordinator-2", overdue: true }]);
  });

  it("if the leader hangs, the router polls the other replicas until one is elected", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", hang);
    fake.behave("coordinator-3", () => applied(9));
    for (const name of ["coordinator-2", "coordinator-3"] as const)
      fake.observed(name, { term: 4, leader: "coordinator-1" });
    setTimeout(() => fake.observed("coordinator-3", { term: 5, leads: true, ready: true }), 700);
    const { result, ms } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-3" });
    expect(ms).toBeLessThanOrEqual(800);
  });

  it("50 concurrent requests trigger about as many probes as one request", async () => {
    const queries = async (requests: number) => {
      const fake = fakeGroup("coordinator-1");
      fake.behave("coordinator-1", hang);
      for (const name of ["coordinator-2", "coordinator-3"] as const)
        fake.observed(name, { term: 4, leader: "coordinator-1" });
      await Promise.all(Array.from({ length: requests }, () => fake.forward()));
      return fake.observations.length;
    };
    expect(await queries(50)).toBeLessThanOrEqual((await queries(1)) * 1.5);
  });

  it("a waiting request checks each probe result only once", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", hang);
    for (const name of ["coordinator-2", "coordinator-3"] as const)
      fake.observed(name, { term: 4, leader: "coordinator-1" });
    const looks = vi.spyOn(fake.group.observations, "newerThan");
    await fake.forward();
    const probes = fake.observations.filter(({ replica }) => replica === "coordinator-2").length;
    expect(probes).toBeGreaterThan(10);
    expect(looks.mock.calls.length).toBeLessThanOrEqual(probes + 1);
  });

  it("a request probes an unresponsive replica only once", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", hang);
    for (const name of ["coordinator-2", "coordinator-3"] as const)
      fake.observed(name, { term: 4, leader: "coordinator-1" });
    await fake.forward();
    expect(fake.observations.filter(({ replica }) => replica === "coordinator-1")).toHaveLength(1);
  });

  it("the router keeps waiting for a slow but healthy leader, and backs off its probes", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", respondAfter(4_000, applied(3)));
    for (const name of NAMES) {
      fake.observed(name, {
        term: 2,
        leads: name === "coordinator-1",
        ready: name === "coordinator-1",
        leader: "coordinator-1",
      });
    }
    const { result } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-1" });
    expect(fake.calls).toHaveLength(1);
    expect([...new Set(fake.observations.map(({ at }) => at))]).toEqual([400, 1_200, 2_800]);
  });

  it("if two replicas claim to be leader, the router chooses the one with the higher term", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", hang);
    fake.behave("coordinator-3", () => applied(1));
    fake.observed("coordinator-1", { term: 4, leads: true, leader: "coordinator-1" });
    fake.observed("coordinator-3", { term: 5, leads: true, ready: true, leader: "coordinator-3" });
    fake.observed("coordinator-2", { term: 5, leader: "coordinator-3" });
    expect((await fake.forward()).result).toMatchObject({ type: "answer", replica: "coordinator-3" });
  });

  it("the old leader's late response is used if it arrives before the new leader's", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", respondAfter(450, applied(6)));
    fake.behave("coordinator-2", hang);
    fake.observed("coordinator-2", { term: 5, leads: true, ready: true });
    fake.observed("coordinator-3", { term: 5, leader: "coordinator-2" });
    const { result, ms } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-1" });
    expect(ms).toBeLessThanOrEqual(460);
    expect(fake.calls).toHaveLength(2);
  });

  it("a hanging stream request is canceled once another replica responds", async () => {
    const fake = fakeGroup("coordinator-1");
    let given = "";
    fake.behave("coordinator-1", (call) => {
      call.signal?.addEventListener("abort", () => {
        given = String(call.signal?.reason);
      });
      return hang(call);
    });
    fake.behave("coordinator-2", () => new Response("here"));
    fake.observed("coordinator-2", { term: 5, leads: true, ready: true });
    fake.observed("coordinator-3", { term: 5, leader: "coordinator-2" });
    await fake.stream();
    expect(given).toContain("another replica responded");
  });
});

describe("writes without a prompt, definite response", () => {
  it("returns no-leader if every replica declines until the deadline", async () => {
    const fake = fakeGroup();
    const { result, ms } = await fake.forward();
    expect(result).toEqual(noLeader);
    expect(ms).toBeLessThan(5_000);
    expect(ms).toBeGreaterThanOrEqual(FORWARD_MS);
  });

  it.each([
    ["a stub broke", broken],
    [
      "a leader lost its majority after appending it",
      () => ({ type: "outcome-unknown", detail: "stepped down" }),
    ],
    ["an attempt never ended", hang],
  ] as const)("returns outcome-unknown if %s", async (_what, behaviour) => {
    const fake = fakeGroup("coordinator-2");
    fake.behave("coordinator-2", behaviour);
    const { result, ms } = await fake.forward();
    expect(result.type).toBe("outcome-unknown");
    expect(ms).toBeLessThan(5_000);
  });

  it("returns outcome-unknown instead of overloaded if an earlier attempt may have taken effect", async () => {
    const fake = fakeGroup("coordinator-1");
    const overloaded = { type: "unavailable", code: "overloaded", detail: "busy", retry_after_ms: 1_000 };
    fake.behave("coordinator-1", broken);
    fake.behave("coordinator-2", () => overloaded);
    fake.behave("coordinator-3", () => overloaded);
    expect((await fake.forward()).result.type).toBe("outcome-unknown");
  });

  it("waits for a pending attempt instead of returning overloaded", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", respondAfter(2_000, applied(8)));
    fake.behave("coordinator-2", () => ({
      type: "unavailable",
      code: "overloaded",
      detail: "",
      retry_after_ms: 1,
    }));
    fake.observed("coordinator-2", { term: 5, leads: true, ready: true });
    fake.observed("coordinator-3", { term: 5, leader: "coordinator-2" });
    expect((await fake.forward()).result).toMatchObject({ type: "answer", replica: "coordinator-1" });
  });

  it("returns overloaded immediately if no attempt could have taken effect", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", () => ({
      type: "unavailable",
      code: "overloaded",
      detail: "busy",
      retry_after_ms: 1,
    }));
    const { result, ms } = await fake.forward();
    expect(result).toMatchObject({ type: "unavailable", code: "overloaded" });
    expect(ms).toBe(0);
  });

  it("succeeds if a retry gets a definite response before the deadline", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", broken);
    setTimeout(() => fake.behave("coordinator-3", () => applied(2)), 3_000);
    const { result } = await fake.forward();
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-3" });
  });

  it("extends the deadline by a long poll's wait time", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", respondAfter(20_000, applied(1)));
    for (const name of NAMES)
      fake.observed(name, { term: 2, leads: name === "coordinator-1", ready: true, leader: "coordinator-1" });
    const { result, ms } = await fake.forward({ wait_ms: 20_000 });
    expect(result.type).toBe("answer");
    expect(ms).toBeGreaterThanOrEqual(20_000);
  });

  it("sends no more probes for long-polling pulls than for long-polling reads", async () => {
    async function probes(writes: boolean): Promise<number> {
      const fake = fakeGroup("coordinator-1");
      fake.behave("coordinator-1", respondAfter(4_000, applied(1)));
      for (const name of NAMES)
        fake.observed(name, {
          term: 2,
          leads: name === "coordinator-1",
          ready: true,
          leader: "coordinator-1",
        });
      const poll = async (nth: number) => {
        await new Promise((resolve) => setTimeout(resolve, 130 * nth));
        const call = {
          attempt: () =>
            startAttempt(fake.group.transport, "coordinator-1", "/propose", encode(PROPOSE), {
              request_id: "r",
            }),
        };
        return forward(fake.group, {
          ...call,
          request_id: "r",
          deadline: Date.now() + 9_000,
          wait_ms: 4_000,
          writes,
        });
      };
      await timed(Promise.all(Array.from({ length: 10 }, (_, nth) => poll(nth))));
      return fake.observations.length;
    }
    expect(await probes(true)).toBeLessThanOrEqual(await probes(false));
  });

  it("moves a long poll to the new leader with only its remaining wait time", async () => {
    const fake = fakeGroup("coordinator-1");
    const poll = (replica: "coordinator-1" | "coordinator-2", responses: boolean) =>
      fake.behave(replica, ({ body }) =>
        respondAfter(
          responses ? (body as { wait_ms: number }).wait_ms : 8_000,
          responses ? applied(1) : notLeader("coordinator-2"),
        )({ path: "", body }),
      );
    poll("coordinator-1", false);
    poll("coordinator-2", true);
    for (const name of NAMES)
      fake.observed(name, { term: 2, leads: name === "coordinator-1", ready: true, leader: "coordinator-1" });
    const { result, ms } = await fake.forward({
      attempt: (replica, { wait_ms }) => {
        const pull = { command_id: "c-1", worker_id: "w", boot_id: "b", max: 1, wait_ms };
        return startAttempt(fake.group.transport, replica, "/pull", encode(pull), { request_id: "r-1" });
      },
      wait_ms: 10_000,
    });
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-2" });
    expect(ms).toBeGreaterThanOrEqual(10_000);
    expect(ms).toBeLessThan(10_200);
    expect(fake.calls.map(({ body }) => body)).toMatchObject([{ wait_ms: 10_000 }, { wait_ms: 2_000 }]);
  });

  it("returns overloaded without calling a replica if the deadline has already passed", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", () => applied(1));
    const { result } = await fake.forward({ deadline: Date.now() });
    expect(result).toMatchObject({ type: "unavailable", code: "overloaded" });
    expect(fake.calls).toEqual([]);
  });
});

describe("routes that target a specific replica", () => {
  const own = { first: "coordinator-2" } as const;

  it("report that the replica is stopped, for reads and writes", async () => {
    for (const call of [{ ...own }, { ...own, only: true, writes: false }]) {
      const fake = fakeGroup("coordinator-1");
      fake.behave("coordinator-1", () => applied(1));
      fake.behave("coordinator-2", () => ({ type: "stopped" }));
      const { result } = await fake.forward(call);
      expect(result).toEqual({ type: "stopped", replica: "coordinator-2" });
      expect(fake.calls.map(({ replica }) => replica)).toEqual(["coordinator-2"]);
    }
  });

  it("forward a write to the leader", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-2", () => notLeader("coordinator-3"));
    fake.behave("coordinator-3", () => applied(1));
    await fake.forward(own);
    expect(fake.calls.map(({ replica }) => replica)).toEqual(["coordinator-2", "coordinator-3"]);
  });

  it("never send a read to another replica, even if it is overdue", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-2", hang);
    for (const name of NAMES) fake.observed(name, { term: 2, leader: "coordinator-1" });
    const { result } = await fake.forward({ ...own, only: true, writes: false });
    expect(result).toMatchObject({ type: "unreachable", replica: "coordinator-2" });
    expect(new Set(fake.calls.map(({ replica }) => replica))).toEqual(new Set(["coordinator-2"]));
    expect(fake.observations).toEqual([]);
  });

  it("report no-leader if the replica responds but knows no leader", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-2", broken);
    setTimeout(() => fake.behave("coordinator-2", () => notLeader("coordinator-2")), 500);
    const { result } = await fake.forward({ ...own, only: true, writes: false });
    expect(result).toMatchObject({ type: "unavailable", code: "no-leader" });
  });

  it.each([
    [notLeader("coordinator-1"), "no leader responded"],
    [{ ...noLeader, detail: "this replica has applied 3 of the 9 entries" }, "has applied 3 of the 9"],
  ])(
    "report that the replica may be behind, rather than that the cluster has no leader",
    async (declined, reason) => {
      const fake = fakeGroup("coordinator-1");
      fake.behave("coordinator-2", () => declined);
      const { result } = await fake.forward({ ...own, only: true, writes: false });
      const detail = expect.stringMatching(
        `^coordinator-2 cannot confirm .*${reason}.*may still have a leader`,
      );
      expect(result).toMatchObject({ code: "no-leader", detail });
    },
  );

  it("report immediately that the replica has lost its storage", async () => {
    const fake = fakeGroup("coordinator-1");
    const lost = { type: "unavailable", code: "storage-lost", detail: "gone", retry_after_ms: 500 } as const;
    fake.behave("coordinator-2", () => lost);
    const { result } = await fake.forward({ ...own, only: true, writes: false });
    expect(result).toEqual(lost);
    expect(fake.calls).toHaveLength(1);
  });

  it("retry a read on the same replica until it recovers", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-2", broken);
    setTimeout(
      () => fake.behave("coordinator-2", () => ({ type: "answer", applied_index: 4, result: null })),
      500,
    );
    const { result } = await fake.forward({ ...own, only: true, writes: false });
    expect(result).toMatchObject({ type: "answer", replica: "coordinator-2" });
  });
});

describe("reads", () => {
  it("a read that gets no response returns no-leader, never outcome-unknown", async () => {
    const fake = fakeGroup("coordinator-1");
    for (const name of NAMES) fake.behave(name, broken);
    expect((await fake.forward({ writes: false })).result).toMatchObject({
      type: "unavailable",
      code: "no-leader",
    });
  });

  it.each([
    ["overloaded", "the leader is only slow", { leader: "coordinator-1" }],
    ["overloaded", "no replica answers in time", undefined],
    ["no-leader", "the others know no leader", {}],
  ] as const)("a read that times out returns %s if %s", async (code, _, view) => {
    const fake = fakeGroup("coordinator-1");
    for (const name of NAMES) fake.behave(name, hang);
    if (view !== undefined) for (const name of NAMES.slice(1)) fake.observed(name, { term: 1, ...view });
    expect((await fake.forward({ writes: false })).result).toMatchObject({ type: "unavailable", code });
  });

  it("a read served by a follower doesn't make the router treat it as the leader", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", () => ({ type: "stopped" }));
    fake.behave("coordinator-2", () => ({ type: "answer", applied_index: 1, result: null }));
    await fake.forward({ writes: false });
    expect(fake.group.hint.leader).not.toBe("coordinator-2");
  });
});

describe("overload errors from the platform", () => {
  const reset = Object.assign(new Error("exceeded its memory limit and was reset"), { overloaded: true });

  it.each([
    [overloadedError(), { type: "unavailable", code: "overloaded" }],
    [reset, { type: "outcome-unknown", overloaded: true }],
  ])(
    "if the leader is overloaded, the request fails immediately without retrying or probing it (%s)",
    async (error, result) => {
      const fake = fakeGroup("coordinator-1");
      fake.behave("coordinator-1", () => Promise.reject(error));
      fake.behave("coordinator-2", () => notLeader("coordinator-1"));
      expect(await fake.forward()).toMatchObject({ result, ms: 0 });
      expect(fake.calls.map(({ replica }) => replica)).toEqual(["coordinator-1", "coordinator-2"]);
      expect(fake.observations).toEqual([]);
    },
  );

  it("an overloaded follower doesn't prevent a write from reaching the leader", async () => {
    const fake = fakeGroup("coordinator-1");
    fake.behave("coordinator-1", () => Promise.reject(overloadedError()));
    fake.behave("coordinator-2", () => notLeader("coordinator-3"));
    fake.behave("coordinator-3", () => applied(1));
    expect(await fake.forward()).toMatchObject({ result: { type: "answer" }, ms: 0 });
  });
});

it("reports no-leader instead of outcome-unknown if high-latency replicas decline every attempt of a write", async () => {
  const fake = fakeGroup();
  for (const name of NAMES) fake.behave(name, respondAfter(350, noLeader));
  expect((await fake.forward()).result).toEqual(noLeader);
  expect(fake.calls.at(-1)?.at).toBeLessThan(FORWARD_MS - 350);
});

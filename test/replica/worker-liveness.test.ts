/**
 * Tests which commands the leader proposes when worker heartbeats arrive or stop. A proposal is applied only
 * if the test does so explicitly. test/state-machine covers the commands' effects.
 */
import { beforeEach, describe, expect, test } from "vitest";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import type { CommandBody } from "../../src/state-machine/index.ts";
import { Machine, START } from "../state-machine/machine.ts";

const LEASE_MS = 30_000;
const THIRD = LEASE_MS / 3;

let machine: Machine;
let liveness: WorkerLiveness;

beforeEach(() => {
  machine = new Machine();
  machine.register("w", { slots: 3 });
  lead(START);
});

function lead(now: number): void {
  liveness = new WorkerLiveness(machine.coordinator, LEASE_MS, now);
}

function beat(now: number, leases: readonly string[] = [], bootId = "boot-1") {
  const heard = liveness.heartbeat(
    { worker_id: "w", boot_id: bootId, leases: leases.map((leaseId) => ({ lease_id: leaseId })) },
    now,
  );
  if ("type" in heard) throw new Error(heard.code);
  return heard;
}

function apply(bodies: readonly CommandBody[], now: number): readonly CommandBody[] {
  machine.time = now;
  for (const body of bodies) machine.apply(body);
  return bodies;
}

const state = (name: "active" | "suspect" | "dead") =>
  ({ type: "set-worker-state", worker_id: "w", boot_id: "boot-1", state: name }) as const;
const expire = (leaseId: string, reason: "missing" | "timed-out") =>
  ({ type: "expire-lease", lease_id: leaseId, reason }) as const;

describe("a worker without heartbeats", () => {
  test("becomes suspect after exactly one lease period, and dead after two", () => {
    expect(liveness.nextDue).toBe(START + LEASE_MS);
    expect(liveness.due(START + LEASE_MS - 1)).toEqual([]);
    expect(apply(liveness.due(START + LEASE_MS), START + LEASE_MS)).toEqual([state("suspect")]);
    expect(liveness.due(START + 2 * LEASE_MS - 1)).toEqual([]);
    expect(liveness.nextDue).toBe(START + 2 * LEASE_MS);
    expect(apply(liveness.due(START + 2 * LEASE_MS), START + 2 * LEASE_MS)).toEqual([state("dead")]);
    expect(liveness.due(START + 9 * LEASE_MS)).toEqual([]);
    expect(liveness.nextDue).toBeUndefined();
  });

  test("is proposed as suspect again after a third of a lease period if the first proposal was not applied", () => {
    expect(liveness.due(START + LEASE_MS)).toEqual([state("suspect")]);
    expect(liveness.due(START + LEASE_MS)).toEqual([]);
    expect(liveness.nextDue).toBe(START + LEASE_MS + THIRD);
    expect(liveness.due(START + LEASE_MS + THIRD - 1)).toEqual([]);
    expect(liveness.due(START + LEASE_MS + THIRD)).toEqual([state("suspect")]);
  });

  test("is dead after two lease periods, even if the first check was late", () => {
    const late = START + 2 * LEASE_MS - 5;
    apply(liveness.due(late), late);
    expect(liveness.nextDue).toBe(START + 2 * LEASE_MS);
    expect(liveness.due(START + 2 * LEASE_MS)).toEqual([state("dead")]);
  });

  test("gets fresh worker and lease timeouts when a new leader takes over", () => {
    machine.submit({ task_id: "a" });
    machine.grant("w", 1);
    const later = START + 2 * LEASE_MS - 1;
    lead(later);
    expect(liveness.expiresAt("a.1", later)).toBe(later + 2 * LEASE_MS);
    expect(liveness.due(later + LEASE_MS - 1)).toEqual([]);
    expect(liveness.due(later + LEASE_MS)).toEqual([state("suspect")]);
  });

  test("becomes active again immediately on a heartbeat, or at the next check after a pull", () => {
    apply(liveness.due(START + LEASE_MS), START + LEASE_MS);
    const now = START + LEASE_MS + 5;
    expect(apply(beat(now).propose, now)).toEqual([state("active")]);
    apply(liveness.due(now + LEASE_MS), now + LEASE_MS);
    liveness.heard("w", "boot-1", now + LEASE_MS + 1);
    expect(liveness.nextDue).toBe(now + LEASE_MS + 1);
    expect(liveness.due(now + LEASE_MS + 1)).toEqual([state("active")]);
  });

  test("must register again once it is declared dead, which restarts its timeout", () => {
    apply(liveness.due(START + 2 * LEASE_MS), START + 2 * LEASE_MS);
    const now = START + 2 * LEASE_MS + 1;
    expect(liveness.heartbeat({ worker_id: "w", boot_id: "boot-1", leases: [] }, now)).toMatchObject({
      code: "worker-unknown",
    });
    machine.time = now;
    machine.register("w");
    expect(apply(liveness.due(now), now)).toEqual([]);
    expect(liveness.due(now + LEASE_MS - 1)).toEqual([]);
    expect(liveness.due(now + LEASE_MS)).toEqual([state("suspect")]);
  });

  test("becomes suspect one lease period after it registered", () => {
    const now = START + LEASE_MS / 2;
    beat(now);
    machine.time = now;
    machine.register("v");
    expect(liveness.due(now)).toEqual([]);
    beat(now + LEASE_MS);
    expect(liveness.due(now + LEASE_MS)).toMatchObject([
      { type: "set-worker-state", worker_id: "v", state: "suspect" },
    ]);
  });

  test("is no longer tracked after it is removed", () => {
    machine.apply({ type: "remove-worker", worker_id: "w" });
    expect(liveness.due(START + 9 * LEASE_MS)).toEqual([]);
    expect(liveness.nextDue).toBeUndefined();
  });
});

describe("a heartbeat", () => {
  beforeEach(() => {
    for (const taskId of ["a", "b", "c", "d"]) machine.submit({ task_id: taskId });
    machine.grant("w", 3);
  });

  test("is rejected if it comes from an unknown worker or a superseded process", () => {
    const heartbeat = (workerId: string, bootId: string) =>
      liveness.heartbeat({ worker_id: workerId, boot_id: bootId, leases: [] }, START);
    expect(heartbeat("stranger", "boot-1")).toMatchObject({ type: "refused", code: "worker-unknown" });
    expect(heartbeat("w", "boot-0")).toMatchObject({ type: "refused", code: "boot-superseded" });
  });

  test("starts or extends the listed leases, and reports unlisted leases as missing", () => {
    const now = START + 7;
    const { result, propose } = beat(now, ["a.1", "b.1", "a.1"]);
    const expiresAt = new Date(now + 2 * LEASE_MS).toISOString();
    expect(result).toEqual({
      leases: [
        { lease_id: "a.1", directive: "continue", expires_at: expiresAt },
        { lease_id: "b.1", directive: "continue", expires_at: expiresAt },
      ],
      missing: ["c.1"],
    });
    expect(apply(propose, now)).toEqual([{ type: "start-leases", lease_ids: ["a.1", "b.1"] }]);
    expect(beat(now + THIRD, ["a.1", "b.1", "c.1"]).propose).toEqual([
      { type: "start-leases", lease_ids: ["c.1"] },
    ]);
    expect(liveness.expiresAt("a.1", now + THIRD)).toBe(now + THIRD + 2 * LEASE_MS);
    expect(liveness.expiresAt("nonsense", now)).toBeUndefined();
  });

  test("records each lease's progress until the next heartbeat or until the lease finishes", () => {
    const say = (now: number, leases: readonly { readonly lease_id: string; readonly progress?: number }[]) =>
      liveness.heartbeat({ worker_id: "w", boot_id: "boot-1", leases }, now);
    say(START + 1, [{ lease_id: "a.1", progress: 0.25 }, { lease_id: "b.1" }]);
    expect(["a.1", "b.1", "c.1", "nonsense"].map((leaseId) => liveness.progressOf(leaseId))).toEqual([
      0.25,
      undefined,
      undefined,
      undefined,
    ]);
    say(START + 2, [
      { lease_id: "a.1", progress: 0.5 },
      { lease_id: "b.1", progress: 1 },
    ]);
    expect([liveness.progressOf("a.1"), liveness.progressOf("b.1")]).toEqual([0.5, 1]);
    machine.complete("a.1", "w");
    expect(liveness.progressOf("a.1")).toBeUndefined();
    say(START + 3, []);
    expect(liveness.progressOf("b.1")).toBeUndefined();
  });

  test("updates the worker's last-seen time and reported progress", () => {
    const leases = [{ lease_id: "a.1", progress: 0.25 }, { lease_id: "b.1" }];
    liveness.heartbeat({ worker_id: "w", boot_id: "boot-1", leases }, START + 1);
    expect(liveness.observed("w", START + 5)).toEqual({ heard_ms_ago: 4, progress: { "a.1": 0.25 } });
    liveness.heard("w", "boot-1", START + 6);
    expect(liveness.observed("w", START + 6)).toMatchObject({ heard_ms_ago: 0 });
    machine.complete("a.1", "w");
    expect(liveness.observed("w", START + 6)).toEqual({ heard_ms_ago: 0 });
    expect(liveness.observed("v", START)).toEqual({});
  });

  test("tells the worker which of its leases are canceled or lost", () => {
    machine.register("v");
    machine.complete("a.1", "w");
    machine.apply({ type: "expire-lease", lease_id: "b.1", reason: "missing" });
    expect(machine.grant("v", 1)).toEqual(["b.2"]);
    expect(beat(START, ["a.1", "b.1", "b.2", "d.1", "nonsense", ""]).result.leases).toEqual([
      { lease_id: "a.1", directive: "cancel" },
      { lease_id: "b.1", directive: "lost" },
      { lease_id: "b.2", directive: "lost" },
      { lease_id: "d.1", directive: "lost" },
      { lease_id: "nonsense", directive: "lost" },
      { lease_id: "", directive: "lost" },
    ]);
  });

  test("tells a worker to cancel its lease once a late proof from another worker is accepted", () => {
    machine.register("v");
    machine.apply({ type: "expire-lease", lease_id: "a.1", reason: "missing" });
    machine.register("x", { slots: 1 });
    expect(machine.grant("x", 1)).toEqual(["a.2"]);
    machine.complete("a.1", "w");
    const heard = liveness.heartbeat(
      { worker_id: "x", boot_id: "boot-1", leases: [{ lease_id: "a.2" }] },
      START,
    );
    expect(heard).toMatchObject({ result: { leases: [{ lease_id: "a.2", directive: "cancel" }] } });
  });
});

describe("a lease", () => {
  beforeEach(() => {
    machine.submit({ task_id: "a" });
    machine.grant("w", 1);
  });

  function beats(from: number, to: number, leases: readonly string[]): CommandBody[] {
    const proposed: CommandBody[] = [];
    for (let now = from; now <= to; now += THIRD)
      proposed.push(...beat(now, leases).propose, ...liveness.due(now));
    return proposed;
  }

  test("expires as missing only after heartbeats have omitted it for a full lease period", () => {
    expect(beats(START, START + LEASE_MS - THIRD, [])).toEqual([]);
    apply(beat(START + LEASE_MS - 1, ["a.1"]).propose, START + LEASE_MS - 1);
    const since = START + LEASE_MS;
    expect(beats(since, since + LEASE_MS - THIRD, [])).toEqual([]);
    expect(liveness.nextDue).toBe(since + LEASE_MS);
    beat(since + LEASE_MS, []);
    expect(apply(liveness.due(since + LEASE_MS), since + LEASE_MS)).toEqual([expire("a.1", "missing")]);
    expect(machine.task("a")).toMatchObject({ status: "pending", losses: 1 });
    expect(beats(since + LEASE_MS, since + 3 * LEASE_MS, [])).toEqual([]);
  });

  test("does not expire before its unresponsive worker is declared dead", () => {
    beat(START, ["a.1"]);
    apply(liveness.due(START + LEASE_MS), START + LEASE_MS);
    expect(liveness.due(START + 2 * LEASE_MS - 1)).toEqual([]);
    expect(liveness.expiresAt("a.1", START + LEASE_MS)).toBe(START + 2 * LEASE_MS);
    expect(liveness.due(START + 2 * LEASE_MS)).toEqual([state("dead")]);
  });

  test("expires if its worker keeps pulling but sends no heartbeats", () => {
    const proposed: CommandBody[] = [];
    for (let now = START; now < START + 2 * LEASE_MS; now += 1_000) {
      liveness.heard("w", "boot-1", now);
      proposed.push(...liveness.due(now));
    }
    expect(proposed).toEqual([]);
    expect(liveness.due(START + 2 * LEASE_MS)).toEqual([expire("a.1", "missing")]);
    expect(liveness.due(START + 2 * LEASE_MS + THIRD)).toEqual([expire("a.1", "missing")]);
  });

  test("is not extended by pulls that return it again, or by heartbeats that omit it", () => {
    const later = START + LEASE_MS;
    for (const now of [START + 5_000, later]) {
      liveness.heard("w", "boot-1", now);
      machine.time = now;
      expect(machine.grant("w", 3)).toEqual(["a.1"]);
      expect(liveness.expiresAt("a.1", now)).toBe(START + 2 * LEASE_MS);
    }
    beat(later + 1, []);
    expect(liveness.expiresAt("a.1", later + 1)).toBe(later + 1 + LEASE_MS);
    beat(later + THIRD, ["a.1"]);
    expect(liveness.expiresAt("a.1", later + THIRD)).toBe(later + THIRD + 2 * LEASE_MS);
  });

  test("gets its full duration even if the worker sent no heartbeats while waiting for a task", () => {
    machine.complete("a.1", "w");
    for (let now = START; now < START + 3 * LEASE_MS; now += THIRD) {
      liveness.heard("w", "boot-1", now);
      expect(liveness.due(now)).toEqual([]);
    }
    const now = START + 3 * LEASE_MS;
    liveness.heard("w", "boot-1", now);
    machine.time = now;
    machine.submit({ task_id: "b" });
    machine.grant("w", 1);
    expect(liveness.expiresAt("b.1", now)).toBe(now + 2 * LEASE_MS);
    for (let later = now; later < now + 2 * LEASE_MS; later += THIRD) {
      liveness.heard("w", "boot-1", later);
      expect(liveness.due(later)).toEqual([]);
    }
    expect(liveness.due(now + 2 * LEASE_MS)).toEqual([expire("b.1", "missing")]);
  });

  test("expires immediately if it has already timed out when the leader first checks it", () => {
    expect(liveness.due(START + 500)).toEqual([]);
    machine.submit({ task_id: "b", max_runtime_ms: 1 });
    machine.grant("w", 1);
    expect(liveness.nextDue).toBe(START + 500);
    expect(liveness.due(START + 500)).toEqual([expire("b.1", "timed-out")]);
  });

  test("ends as worker-lost when its worker dies, even if the grant's timestamp precedes the pull", () => {
    const pulled = START + 900;
    liveness.heard("w", "boot-1", pulled);
    machine.submit({ task_id: "b" });
    machine.grant("w", 1);
    const proposed: CommandBody[] = [];
    for (let now = pulled; now <= pulled + 2 * LEASE_MS; now += 100) {
      proposed.push(...apply(liveness.due(now), now));
    }
    expect(proposed).toEqual([state("suspect"), state("dead")]);
    expect(machine.task("b").attempts).toMatchObject([{ outcome: "worker-lost" }]);
  });

  test("gets one extra heartbeat interval if it times out during an election", () => {
    machine.submit({ task_id: "b", max_runtime_ms: 1 });
    machine.grant("w", 1);
    const elected = START + 60_000;
    lead(elected);
    expect(liveness.due(elected)).toEqual([]);
    beat(elected + 1, ["a.1", "b.1"]);
    expect(liveness.nextDue).toBe(elected + THIRD);
    expect(liveness.due(elected + THIRD - 1)).toEqual([]);
    expect(liveness.due(elected + THIRD)).toEqual([expire("b.1", "timed-out")]);
  });

  test.each([
    ["the same leader", START],
    ["a new leader", START + LEASE_MS],
  ])("does not count as an attempt if it times out after its worker crashed, under %s", (_, elected) => {
    machine.submit({ task_id: "b", max_runtime_ms: 1.5 * LEASE_MS });
    machine.grant("w", 1);
    lead(elected);
    for (let now = elected; now <= elected + 2 * LEASE_MS; now += 100) apply(liveness.due(now), now);
    expect(machine.task("b")).toMatchObject({ status: "pending", attempts: [{ outcome: "worker-lost" }] });
  });

  test("does not use up the last attempt if its worker crashes just before the time limit", () => {
    machine.submit({ task_id: "b", max_runtime_ms: THIRD + 1, max_attempts: 1 });
    machine.grant("w", 1);
    apply(beat(START + THIRD, ["a.1", "b.1"]).propose, START + THIRD);
    for (let now = START + THIRD; now <= START + 3 * LEASE_MS; now += 100) {
      apply(liveness.due(now), now);
      expect(liveness.nextDue ?? Infinity).toBeGreaterThan(now);
    }
    expect(machine.task("b")).toMatchObject({ status: "pending", attempts: [{ outcome: "worker-lost" }] });
  });

  test.each([
    ["lists it", ["a.1", "b.1"], "failed", "timed-out"],
    ["has never received it", ["a.1"], "pending", "missing"],
  ])(
    "ends with the right outcome after timing out on the last attempt, if its worker %s",
    (_, listed, status, outcome) => {
      machine.submit({ task_id: "b", max_runtime_ms: 1, max_attempts: 1 });
      machine.grant("w", 1);
      for (let now = START + THIRD; now <= START + 2 * LEASE_MS; now += THIRD) {
        apply(beat(now, listed).propose, now);
        apply(liveness.due(now), now);
      }
      const endedAt = START + THIRD + (outcome === "missing" ? LEASE_MS : 0);
      expect(machine.task("b")).toMatchObject({ status, attempts: [{ outcome, ended_at: endedAt }] });
    },
  );

  test("does not count as an attempt if it times out after its worker vanished without closing the socket", () => {
    machine.submit({ task_id: "b", max_runtime_ms: 1.5 * LEASE_MS });
    machine.grant("w", 1);
    for (let now = START; now <= START + 2 * LEASE_MS; now += 100) {
      liveness.heard("w", "boot-1", now);
      apply(liveness.due(now), now);
    }
    expect(machine.task("b")).toMatchObject({ status: "pending", attempts_spent: 0 });
  });

  test("gets one extra heartbeat interval if it timed out while its worker was unresponsive", () => {
    machine.submit({ task_id: "b", max_runtime_ms: LEASE_MS });
    machine.grant("w", 1);
    const now = START + 1.5 * LEASE_MS;
    expect(apply(liveness.due(now), now)).toEqual([state("suspect")]);
    apply(beat(now, ["a.1", "b.1"]).propose, now);
    expect(liveness.due(now + THIRD - 1)).toEqual([]);
    expect(liveness.due(now + THIRD)).toEqual([expire("b.1", "timed-out")]);
  });

  test("does not make the leader spin if its worker stops responding before the timeout is applied", () => {
    machine.submit({ task_id: "b", max_runtime_ms: 1 });
    machine.grant("w", 1);
    expect(liveness.due(START + 1)).toEqual([expire("b.1", "timed-out")]);
    liveness.due(START + LEASE_MS);
    expect(liveness.nextDue).toBeGreaterThan(START + LEASE_MS);
  });

  test("expires if its worker keeps re-registering but sends no heartbeats", () => {
    const proposed: CommandBody[] = [];
    for (let now = START; now <= START + 2 * LEASE_MS; now += THIRD) {
      machine.time = now;
      machine.register("w", { slots: 3 });
      proposed.push(...apply(liveness.due(now), now));
    }
    expect(proposed).toEqual([expire("a.1", "missing")]);
  });

  test("expires after one lease period if heartbeats omit it, even if its worker re-registers", () => {
    const proposed: CommandBody[] = [];
    for (let now = START; now < START + LEASE_MS; now += THIRD) {
      proposed.push(...beat(now).propose, ...liveness.due(now));
      machine.time = now + 1;
      machine.register("w", { slots: 3 });
    }
    expect(proposed).toEqual([]);
    beat(START + LEASE_MS);
    expect(liveness.due(START + LEASE_MS)).toEqual([expire("a.1", "missing")]);
  });

  test("times out exactly at its task's max_runtime_ms, even with heartbeats", () => {
    machine.submit({ task_id: "b", max_runtime_ms: 1_500 });
    machine.submit({ task_id: "c", max_runtime_ms: 2_500 });
    machine.grant("w", 2);
    beat(START + 1_000, ["a.1", "b.1", "c.1"]);
    expect(liveness.nextDue).toBe(START + 1_500);
    expect(liveness.due(START + 1_499)).toEqual([]);
    expect(liveness.due(START + 1_500)).toEqual([expire("b.1", "timed-out")]);
    expect(liveness.due(START + 1_501)).toEqual([]);
    expect(liveness.nextDue).toBe(START + 2_500);
    machine.complete("c.1", "w");
    expect(liveness.nextDue).toBe(START + 1_500 + THIRD);
    expect(apply(liveness.due(START + 1_500 + THIRD), START + 1_500 + THIRD)).toEqual([
      expire("b.1", "timed-out"),
    ]);
    expect(machine.task("b")).toMatchObject({ attempts_spent: 1 });
    expect(liveness.due(START + 1_500 + THIRD)).toEqual([]);
  });
});

/**
 * Tests each way that a lease can end: completion, failure, release and expiry. The timing of expiry is
 * covered by test/replica/worker-liveness.test.ts.
 */
import { beforeEach, describe, expect, test } from "vitest";
import { Machine } from "./machine.ts";

let machine: Machine;

beforeEach(() => {
  machine = new Machine();
  machine.register("w");
  machine.register("v");
  machine.submit({ task_id: "a" });
  machine.grant("w", 1);
});

const reject = (leaseId: string, workerId: string) =>
  machine.apply({ type: "reject-proof", lease_id: leaseId, worker_id: workerId, reason: "wrong" }).outcome;
const release = (leaseId: string, workerId: string) =>
  machine.apply({ type: "release-lease", lease_id: leaseId, worker_id: workerId }).outcome;

/** Releases the first lease, and leases the task to the other worker. */
function passOn(): void {
  release("a.1", "w");
  expect(machine.grant("v", 1)).toEqual(["a.2"]);
}

describe("a lease", () => {
  test("marks its task as assigned when granted, and as in progress after the first heartbeat", () => {
    expect(machine.task("a")).toMatchObject({ status: "assigned", started_at: machine.time, worker_id: "w" });
    machine.time += 5;
    machine.apply({ type: "start-leases", lease_ids: ["a.1", "a.7", "nonsense"] });
    expect(machine.task("a").status).toBe("in_progress");
    expect(machine.task("a").attempts[0]?.started_at).toBe(machine.time);
  });

  test("records its log indexes, proving time and verification time", () => {
    release("a.1", "w");
    machine.grant("v", 1);
    const proof = { proof: {}, proof_digest: "p", proved_ms: 1_238, verified_ms: 17 };
    machine.apply({ type: "complete-lease", lease_id: "a.2", worker_id: "v", ...proof });
    expect(machine.task("a")).toMatchObject({
      created_index: 3,
      ended_index: 7,
      attempts: [
        { granted_index: 4, ended_index: 5, outcome: "released" },
        { granted_index: 6, ended_index: 7, outcome: "completed", proved_ms: 1_238, verified_ms: 17 },
      ],
    });
    machine.submit({ task_id: "b" });
    machine.apply({ type: "cancel-task", task_id: "b" });
    expect(machine.task("b")).toMatchObject({ created_index: 8, ended_index: 9 });
    machine.apply({ type: "retry-task", task_id: "b" });
    expect(machine.task("b")).not.toHaveProperty("ended_index");
  });

  test("records no log indexes or durations in state machine version 4, because older replicas don't store them", () => {
    const older = new Machine();
    older.v = 4;
    older.register("w");
    older.submit({ task_id: "a" });
    older.grant("w", 1);
    const proof = { proof: {}, proof_digest: "p", proved_ms: 1_238, verified_ms: 17 };
    older.apply({ type: "complete-lease", lease_id: "a.1", worker_id: "w", ...proof });
    expect(JSON.stringify(older.task("a"))).not.toMatch(
      /(created|granted|ended)_index|proved_ms|verified_ms/,
    );
  });

  test("contains everything that a prover needs", () => {
    machine.submit({ task_id: "b", max_runtime_ms: 500 });
    const { outcome } = machine.apply({
      type: "grant-leases",
      worker_id: "v",
      boot_id: "boot-1",
      max: 1,
      nonce: "",
    });
    expect(outcome).toEqual({
      type: "granted",
      leases: [
        {
          lease_id: "b.1",
          task_id: "b",
          attempt: 1,
          circuit: "merkle",
          input: { leaves: ["b"], leaf_index: 0 },
          blinding: "7",
          public_inputs: ["1", "2", "3"],
          granted_at: machine.time,
          max_runtime_ms: 500,
        },
      ],
    });
  });

  test.each([
    "",
    ".",
    "a",
    "a.",
    "a.0",
    "a.2",
    "a.01",
    "a.1e0",
    "a.1.",
    "a.1.0000000000000000",
    "a.-1",
    "a. 1",
    "a.99999999999999999999",
    "__proto__.1",
    ".1",
  ])("is rejected as unknown if its ID is %j", (leaseId) => {
    expect(machine.coordinator.lease(leaseId)).toBeUndefined();
    expect(machine.complete(leaseId, "w")).toMatchObject({ type: "refused", code: "lease-unknown" });
  });
});

describe("a lease ID", () => {
  const [nonce, other] = ["00000000000000a1", "1234567890123456"];
  const [secret, guessed] = [`b.1.${nonce}`, `b.1.${other}`];

  beforeEach(() => {
    machine.submit({ task_id: "b" });
    expect(machine.grant("v", 1, "boot-1", nonce)).toEqual([secret]);
  });

  test("ends with a per-grant secret, and is invalid without that secret", () => {
    const before = machine.task("b");
    for (const leaseId of ["b.1", guessed, "b.1.", `${secret}0`, `b.2.${nonce}`]) {
      for (const refused of [
        machine.complete(leaseId, "v"),
        machine.fail(leaseId, "v", false),
        reject(leaseId, "v"),
        release(leaseId, "v"),
      ]) {
        expect(refused).toMatchObject({ type: "refused", code: "lease-unknown" });
      }
    }
    expect(machine.task("b")).toBe(before);
    expect(machine.complete(secret, "v")).toMatchObject({ type: "completed", duplicate: false });
  });

  test("is shown without the secret", () => {
    expect(machine.coordinator.worker("v")?.leases).toEqual(["b.1"]);
    expect(JSON.stringify(machine.coordinator.workers())).not.toContain(nonce);
  });

  test("is the same for a retried grant, but different for the next grant", () => {
    const body = { type: "grant-leases", worker_id: "w", boot_id: "boot-1", max: 1 } as const;
    machine.submit({ task_id: "c" });
    const first = machine.apply({ ...body, nonce }, "id").outcome;
    expect(machine.apply({ ...body, nonce: other }, "id").outcome).toEqual(first);
    release(secret, "v");
    expect(machine.grant("v", 1, "boot-1", other)).toEqual([`b.2.${other}`]);
  });
});

describe("completions", () => {
  test("completing the current lease completes the task and stores the proof", () => {
    machine.time += 9;
    expect(machine.complete("a.1", "w")).toEqual({
      type: "completed",
      task_id: "a",
      duplicate: false,
      accepted_late: false,
      leases: [],
    });
    expect(machine.task("a")).toMatchObject({
      status: "completed",
      proof: { of: "proof of a.1" },
      completed_at: machine.time,
      worker_id: "w",
      attempts: [{ outcome: "completed", ended_at: machine.time }],
    });
    expect(machine.coordinator.counts.capacity.used).toBe(0);
  });

  test("a worker can't complete, fail or release another worker's lease", () => {
    const before = machine.task("a");
    for (const refused of [
      machine.complete("a.1", "v"),
      machine.fail("a.1", "v"),
      reject("a.1", "v"),
      release("a.1", "v"),
    ]) {
      expect(refused).toMatchObject({ type: "refused", code: "lease-superseded" });
    }
    expect(machine.task("a")).toBe(before);
  });

  test("a resent completion is a duplicate if the proof is the same, and a mismatch otherwise", () => {
    machine.complete("a.1", "w", { digest: "p" });
    const before = machine.task("a");
    expect(machine.complete("a.1", "w", { digest: "p" })).toMatchObject({
      type: "completed",
      duplicate: true,
    });
    expect(machine.complete("a.1", "w", { digest: "q" })).toMatchObject({
      type: "refused",
      code: "proof-mismatch",
    });
    expect(reject("a.1", "w")).toMatchObject({ type: "refused", code: "proof-mismatch" });
    expect(machine.task("a")).toBe(before);
  });

  test("a late proof from an old lease is accepted, and supersedes the current lease", () => {
    passOn();
    expect(machine.complete("a.1", "w")).toMatchObject({
      type: "completed",
      accepted_late: true,
      duplicate: false,
    });
    expect(machine.task("a")).toMatchObject({
      status: "completed",
      worker_id: "w",
      attempts: [{ outcome: "completed", earlier_outcome: "released" }, { outcome: "superseded" }],
    });
    expect(machine.leases("v")).toEqual([]);
    expect(machine.complete("a.2", "v")).toMatchObject({ type: "refused", code: "lease-superseded" });
    expect(machine.complete("a.1", "w")).toMatchObject({ duplicate: true, accepted_late: true });
  });

  test("a late proof from an old lease removes the task from the queue", () => {
    release("a.1", "w");
    expect(machine.complete("a.1", "w")).toMatchObject({ accepted_late: true });
    expect(machine.grant("v", 1)).toEqual([]);
  });

  test("a proof is rejected as superseded if the task was canceled or completed by another lease", () => {
    passOn();
    machine.complete("a.2", "v");
    expect(machine.complete("a.1", "w")).toMatchObject({ type: "refused", code: "lease-superseded" });
    machine.submit({ task_id: "b" });
    machine.grant("w", 1);
    machine.apply({ type: "cancel-task", task_id: "b" });
    expect(machine.complete("b.1", "w")).toMatchObject({ type: "refused", code: "lease-superseded" });
    expect(machine.task("b").status).toBe("cancelled");
  });

  test("a completion grants the worker's next leases, and a duplicate returns the same leases", () => {
    machine.submit({ task_id: "b" });
    machine.submit({ task_id: "c" });
    machine.submit({ task_id: "d" });
    expect(machine.complete("a.1", "w", { next_max: 2 })).toMatchObject({
      leases: [{ lease_id: "b.1" }, { lease_id: "c.1" }],
    });
    expect(machine.complete("a.1", "w", { next_max: 2 })).toMatchObject({
      duplicate: true,
      leases: [{ lease_id: "b.1" }, { lease_id: "c.1" }],
    });
    expect(machine.leases("w")).toEqual(["b.1", "c.1"]);
  });

  test("a completion from a worker's previous process grants no new leases", () => {
    machine.submit({ task_id: "b" });
    machine.register("w", { boot_id: "boot-2" });
    expect(machine.complete("a.1", "w", { next_max: 1 })).toMatchObject({ accepted_late: true, leases: [] });
  });

  test("a completion without the worker's boot ID returns no leases", () => {
    machine.register("w", { slots: 3 });
    machine.submit({ task_id: "b" });
    machine.grant("w", 1);
    machine.submit({ task_id: "c" });
    for (const nextBootId of ["boot-0", ""]) {
      const stranger = { next_max: 5, next_boot_id: nextBootId };
      expect(machine.complete("a.1", "w", stranger)).toMatchObject({ type: "completed", leases: [] });
    }
    expect(machine.leases("w")).toEqual(["b.1"]);
    expect(machine.task("c").status).toBe("pending");
    const own = machine.complete("a.1", "w", { next_max: 5 });
    expect(own).toMatchObject({ duplicate: true, leases: [{ lease_id: "b.1" }, { lease_id: "c.1" }] });
  });
});

describe("an invalid proof", () => {
  test("uses an attempt only if its lease is current", () => {
    passOn();
    expect(reject("a.1", "w")).toMatchObject({ type: "refused", code: "lease-superseded" });
    expect(machine.task("a").attempts_spent).toBe(0);
    expect(reject("a.2", "v")).toMatchObject({
      type: "attempt-ended",
      attempt: { outcome: "proof-invalid" },
    });
    expect(machine.task("a").attempts_spent).toBe(1);
    expect(reject("a.2", "v")).toMatchObject({ type: "refused", code: "lease-superseded" });
    expect(machine.task("a").attempts_spent).toBe(1);
  });
});

describe("failing or releasing a lease", () => {
  test("is idempotent and uses no extra attempt", () => {
    const first = machine.fail("a.1", "w");
    expect(machine.fail("a.1", "w")).toEqual(first);
    expect(machine.task("a").attempts_spent).toBe(1);
    machine.pass(60_000);
    machine.grant("w", 1);
    const released = release("a.2", "w");
    expect(release("a.2", "w")).toEqual(released);
    expect(machine.fail("a.2", "w")).toMatchObject({ type: "refused", code: "lease-superseded" });
  });

  test("truncates the error to 1,000 characters", () => {
    machine.apply({
      type: "fail-lease",
      lease_id: "a.1",
      worker_id: "w",
      error_code: "prover",
      message: "x".repeat(1_000_000),
      retryable: true,
    });
    expect(machine.task("a").error).toHaveLength(1_000);
  });
});

describe("expiring a lease", () => {
  test("uses an attempt if it timed out, but not if it went missing", () => {
    machine.apply({ type: "expire-lease", lease_id: "a.1", reason: "missing" });
    expect(machine.task("a")).toMatchObject({ status: "pending", attempts_spent: 0, losses: 1 });
    machine.grant("v", 1);
    machine.apply({ type: "expire-lease", lease_id: "a.2", reason: "timed-out" });
    expect(machine.task("a")).toMatchObject({ status: "pending", attempts_spent: 1, losses: 1 });
  });

  test("has no effect if the lease is no longer current", () => {
    passOn();
    const before = machine.task("a");
    machine.apply({ type: "expire-lease", lease_id: "a.1", reason: "missing" });
    machine.apply({ type: "expire-lease", lease_id: "unknown.1", reason: "timed-out" });
    expect(machine.task("a")).toBe(before);
  });
});

test("version 3 trims a long history by dropping the oldest released attempt", () => {
  const old = Object.assign(new Machine(), { v: 3 });
  old.register("w");
  old.submit({ task_id: "a" });
  old.fail(old.grant("w", 1)[0] ?? "", "w");
  old.time += 3_600_000;
  for (let nth = 0; nth < 64; nth++)
    old.apply({ type: "release-lease", lease_id: old.grant("w", 1)[0] ?? "", worker_id: "w" });
  const ids = old.task("a").attempts.map(({ lease_id }) => lease_id);
  expect([ids.length, ids[0], ids[1]]).toEqual([64, "a.1", "a.3"]);
});

test.each([
  ["old", 1],
  ["new", 0],
])("version 8 excuses a failure only if the URL was renewed meanwhile: %s URL", (url, spent) => {
  const old = Object.assign(new Machine(), { v: 8 });
  old.register("w");
  old.submit({ task_id: "a", input: { url: "old" } });
  old.grant("w", 1);
  old.submit({ task_id: "b", content_hash: "content of a", input: { url } });
  old.fail("a.1", "w");
  expect(old.task("a")).toMatchObject({ attempts_spent: spent, attempts: [{ outcome: "failed" }] });
});

/**
 * Tests how long a failing task may keep retrying transient errors during its last round, in which each
 * worker gets a final attempt.
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { withExtendedWait } from "../../src/replica/leader/fault-wait.ts";
import { Members } from "../../src/replica/membership/members.ts";
import { Machine } from "../state-machine/machine.ts";
import { Group, NAMES, submission } from "./harness.ts";

const WAIT_MS = 2_000;
const bootId = "boot-1";

test("a task survives a transient failure late in its last round, but fails if such failures continue", async () => {
  const group = await Group.founded({ variables: { LEASE_MS: "300000", SLEEP_AFTER_MS: "0" } });
  onTestFinished(() => group.release());
  // The leader extends `fault_wait_ms` only while some replica is still on state machine version 12, so
  // simulate such a cluster.
  const known = vi.spyOn(Members.prototype, "rules", "get").mockReturnValue(12);
  onTestFinished(() => known.mockRestore());
  for (const name of NAMES) {
    const query = "UPDATE state SET body = json_set(body, '$.rules', 12) WHERE key = 'founding'";
    group.platform.instance(name).disk.exec(query, []);
    await group.fault(name, "reset");
    await group.time.pass(1_500);
  }
  await group.time.pass(1_500);
  const apply = (body: Parameters<Group["apply"]>[0]) => group.apply(Object.assign({ v: 12 }, body));
  for (const workerId of ["small-1", "small-2", "large"]) {
    const worker = {
      worker_id: workerId,
      boot_id: bootId,
      max_concurrent_tasks: 1,
      circuits: ["merkle"],
      labels: {},
    };
    await apply({ type: "register-worker", worker });
  }
  await apply(submission(1));

  /** Waits `ms`, has the worker lease and fail the task, and returns the task's new state. */
  async function failAfter(ms: number, workerId: string, cause: "machine" | "transient") {
    await group.time.pass(ms);
    const { outcome } = await apply({
      type: "grant-leases",
      worker_id: workerId,
      boot_id: bootId,
      max: 1,
      nonce: "",
    });
    const leaseId = outcome.type === "granted" ? outcome.leases[0]?.lease_id : undefined;
    if (leaseId === undefined) throw new Error(`${workerId} got no task`);
    const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: WAIT_MS };
    await apply({ type: "fail-lease", lease_id: leaseId, worker_id: workerId, cause, ...report });
    const read = { query: { type: "task", task_id: "task-1" }, consistency: "linearizable" };
    return group.time.outcome(group.call(group.leader, "/read", read));
  }

  await failAfter(0, "small-1", "machine");
  // This failure starts the last round. The next failure comes another full `fault_wait_ms` later.
  await failAfter(WAIT_MS, "small-1", "machine");
  await failAfter(WAIT_MS, "small-2", "machine");
  expect(await failAfter(0, "large", "transient")).toMatchObject({ result: { status: "pending" } });
  expect(await failAfter(6 * WAIT_MS, "large", "transient")).toMatchObject({
    result: { status: "failed", error: expect.stringContaining("no-capable-worker") },
  });
});

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/**
 * Creates a task whose last round has just started, with a `fault_wait_ms` of one day. Only the worker named
 * `large` is capable of proving it. Returns a function that fails the task again.
 */
function lastRound(small: number, deadlineMs?: number, cause: "machine" | "transient" = "machine") {
  const machine = new Machine();
  machine.v = 12;
  machine.register("large");
  for (let nth = 0; nth < small; nth++) machine.register(`small-${nth}`);
  machine.submit({ task_id: "t", ...(deadlineMs && { deadline: machine.time + deadlineMs }) });
  function failAfter(ms: number, workerId: string, cause: "machine" | "transient") {
    machine.pass(ms);
    const [leaseId] = machine.grant(workerId, 1);
    if (leaseId === undefined) throw new Error(`${workerId} got no task`);
    const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: DAY };
    const failure = { type: "fail-lease", lease_id: leaseId, worker_id: workerId, cause, ...report } as const;
    machine.apply(withExtendedWait(failure, machine.coordinator));
    return machine.task("t").status;
  }
  while (machine.task("t").failing?.overdue_at === undefined) failAfter(HOUR / 2, "small-0", cause);
  return failAfter;
}

test.each([2, 12, 50])(
  "a task survives many transient failures, even after days of failing on %i small machines",
  (small) => {
    const failAfter = lastRound(small);
    for (let nth = 1; nth < small; nth++) failAfter(3 * DAY, `small-${nth}`, "machine");
    // Each gap between failures uses up at most a tenth of `fault_wait_ms`, so these failures don't exhaust
    // that budget.
    for (const ms of [...Array(7).fill(10 * HOUR), ...Array(120).fill(MINUTE)])
      expect(failAfter(ms, "large", "transient")).toBe("pending");
    let status = "pending";
    for (let day = 0; day < 14 && status === "pending"; day++) status = failAfter(DAY, "large", "transient");
    expect(status).toBe("failed");
  },
);

test("from state machine version 13 on, the leader doesn't extend fault_wait_ms", () => {
  const machine = new Machine();
  for (const workerId of ["small", "large"]) machine.register(workerId);
  machine.submit({ task_id: "t" });
  const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: MINUTE };
  for (let nth = 0; nth < 2; nth++) {
    const [leaseId = ""] = machine.grant("small", 1);
    machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: "small", cause: "machine", ...report });
    machine.pass(HOUR);
  }
  expect(machine.task("t").failing?.overdue_at).toBeDefined();
  const [leaseId = ""] = machine.grant("large", 1);
  const failure = { lease_id: leaseId, cause: "transient", fault_wait_ms: MINUTE } as const;
  expect(withExtendedWait(failure, machine.coordinator)).toEqual(failure);
});

test("retries on a small machine before a deadline do not use up the time allowed for transient failures", () => {
  const failAfter = lastRound(1, 129 * DAY);
  for (let ms = 64 * DAY; ms > DAY; ms /= 2) failAfter(ms, "small-0", "machine");
  failAfter(DAY, "small-0", "transient");
  for (let nth = 0; nth < 120; nth++) expect(failAfter(10 * MINUTE, "large", "transient")).toBe("pending");
});

test("a task with only transient failures on 50 machines fails after twice fault_wait_ms", () => {
  const failAfter = lastRound(49, undefined, "transient");
  for (let hour = 0; hour < 24; hour++) failAfter(HOUR, "small-0", "transient");
  for (let nth = 1; nth < 49; nth++) failAfter(MINUTE, `small-${nth}`, "transient");
  expect(failAfter(MINUTE, "large", "transient")).toBe("failed");
});

test("a task survives transient failures even after its list of failed workers overflows", () => {
  const failAfter = lastRound(999);
  // Fill the task's list of failed workers, so that each further worker evicts the previous one.
  for (let nth = 1; nth < 130; nth++) failAfter(0, `small-${nth}`, "transient");
  for (let nth = 990; nth < 999; nth++) failAfter(DAY, `small-${nth}`, "machine");
  for (let nth = 0; nth < 120; nth++) expect(failAfter(10 * MINUTE, "large", "transient")).toBe("pending");
});

/** The time that a task has for transient failures in its last round. */
import { expect, onTestFinished, test, vi } from "vitest";
import { withExtendedWait } from "../../src/replica/leader/fault-wait.ts";
import { Members } from "../../src/replica/membership/members.ts";
import { Machine } from "../state-machine/machine.ts";
import { Group, NAMES, submission } from "./harness.ts";

const WAIT_MS = 2_000;
const boot_id = "boot-1";

test("a task survives a lost connection after a long last round, but not endless ones", async () => {
  const group = await Group.founded({ variables: { LEASE_MS: "300000", SLEEP_AFTER_MS: "0" } });
  onTestFinished(() => group.release());
  // Only a group that still has a member with rules 12 needs the leader's estimate.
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
  for (const worker_id of ["small-1", "small-2", "large"]) {
    const worker = { worker_id, boot_id, max_concurrent_tasks: 1, circuits: ["merkle"], labels: {} };
    await apply({ type: "register-worker", worker });
  }
  await apply(submission(1));

  /** The worker takes the task after `ms`, and fails it. */
  async function failAfter(ms: number, worker_id: string, cause: "machine" | "transient") {
    await group.time.pass(ms);
    const { outcome } = await apply({ type: "grant-leases", worker_id, boot_id, max: 1, nonce: "" });
    const lease_id = outcome.type === "granted" ? outcome.leases[0]?.lease_id : undefined;
    if (lease_id === undefined) throw new Error(`${worker_id} got no task`);
    const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: WAIT_MS };
    await apply({ type: "fail-lease", lease_id, worker_id, cause, ...report });
    const read = { query: { type: "task", task_id: "task-1" }, consistency: "linearizable" };
    return group.time.outcome(group.call(group.leader, "/read", read));
  }

  await failAfter(0, "small-1", "machine");
  // This failure begins the last round, and the next one uses up the second wait.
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

/** A task whose last round has just begun, with a wait of one day. Only the worker `large` could prove it. */
function lastRound(small: number, deadline_ms?: number, cause: "machine" | "transient" = "machine") {
  const machine = new Machine();
  machine.v = 12;
  machine.register("large");
  for (let nth = 0; nth < small; nth++) machine.register(`small-${nth}`);
  machine.submit({ task_id: "t", ...(deadline_ms && { deadline: machine.time + deadline_ms }) });
  function failAfter(ms: number, worker_id: string, cause: "machine" | "transient") {
    machine.pass(ms);
    const [lease_id] = machine.grant(worker_id, 1);
    if (lease_id === undefined) throw new Error(`${worker_id} got no task`);
    const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: DAY };
    const failure = { type: "fail-lease", lease_id, worker_id, cause, ...report } as const;
    machine.apply(withExtendedWait(failure, machine.coordinator));
    return machine.task("t").status;
  }
  while (machine.task("t").failing?.overdue_at === undefined) failAfter(HOUR / 2, "small-0", cause);
  return failAfter;
}

test.each([2, 12, 50])(
  "after days of failures on %i small machines, a task survives more lost connections than it records",
  (small) => {
    const failAfter = lastRound(small);
    for (let nth = 1; nth < small; nth++) failAfter(3 * DAY, `small-${nth}`, "machine");
    // A gap counts for at most a tenth of the wait, so these count for less than the wait.
    for (const ms of [...Array(7).fill(10 * HOUR), ...Array(120).fill(MINUTE)])
      expect(failAfter(ms, "large", "transient")).toBe("pending");
    let status = "pending";
    for (let day = 0; day < 14 && status === "pending"; day++) status = failAfter(DAY, "large", "transient");
    expect(status).toBe("failed");
  },
);

test("from rules 13 on, the leader writes the configured wait into the log", () => {
  const machine = new Machine();
  for (const worker_id of ["small", "large"]) machine.register(worker_id);
  machine.submit({ task_id: "t" });
  const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: MINUTE };
  for (let nth = 0; nth < 2; nth++) {
    const [lease_id = ""] = machine.grant("small", 1);
    machine.apply({ type: "fail-lease", lease_id, worker_id: "small", cause: "machine", ...report });
    machine.pass(HOUR);
  }
  expect(machine.task("t").failing?.overdue_at).toBeDefined();
  const [lease_id = ""] = machine.grant("large", 1);
  const failure = { lease_id, cause: "transient", fault_wait_ms: MINUTE } as const;
  expect(withExtendedWait(failure, machine.coordinator)).toEqual(failure);
});

test("a small machine that tries again before a deadline does not use up the time for lost connections", () => {
  const failAfter = lastRound(1, 129 * DAY);
  for (let ms = 64 * DAY; ms > DAY; ms /= 2) failAfter(ms, "small-0", "machine");
  failAfter(DAY, "small-0", "transient");
  for (let nth = 0; nth < 120; nth++) expect(failAfter(10 * MINUTE, "large", "transient")).toBe("pending");
});

test("a task that loses every connection on 50 machines ends after twice the wait", () => {
  const failAfter = lastRound(49, undefined, "transient");
  for (let hour = 0; hour < 24; hour++) failAfter(HOUR, "small-0", "transient");
  for (let nth = 1; nth < 49; nth++) failAfter(MINUTE, `small-${nth}`, "transient");
  expect(failAfter(MINUTE, "large", "transient")).toBe("failed");
});

test("a task that has had to forget its small machines still has time for lost connections", () => {
  const failAfter = lastRound(999);
  // These fill the task's list of workers, so that each later one replaces the one before it.
  for (let nth = 1; nth < 130; nth++) failAfter(0, `small-${nth}`, "transient");
  for (let nth = 990; nth < 999; nth++) failAfter(DAY, `small-${nth}`, "machine");
  for (let nth = 0; nth < 120; nth++) expect(failAfter(10 * MINUTE, "large", "transient")).toBe("pending");
});

/** The time that a task has for transient failures in its last round, through real replicas in virtual time. */
import { expect, onTestFinished, test } from "vitest";
import { Group, submission } from "./harness.ts";

const WAIT_MS = 2_000;
const boot_id = "boot-1";

test("a task survives a lost connection after a long last round, but not endless ones", async () => {
  const group = await Group.founded({ variables: { LEASE_MS: "300000" } });
  onTestFinished(() => group.release());
  for (const worker_id of ["small-1", "small-2", "large"]) {
    const worker = { worker_id, boot_id, max_concurrent_tasks: 1, circuits: ["merkle"], labels: {} };
    await group.apply({ type: "register-worker", worker });
  }
  await group.apply(submission(1));

  /** The worker takes the task after `ms`, and fails it. */
  async function failAfter(ms: number, worker_id: string, cause: "machine" | "transient") {
    await group.time.pass(ms);
    const { outcome } = await group.apply({ type: "grant-leases", worker_id, boot_id, max: 1, nonce: "" });
    const lease_id = outcome.type === "granted" ? outcome.leases[0]?.lease_id : undefined;
    if (lease_id === undefined) throw new Error(`${worker_id} got no task`);
    const report = { error_code: "prover", message: "failed", retryable: true, fault_wait_ms: WAIT_MS };
    await group.apply({ type: "fail-lease", lease_id, worker_id, cause, ...report });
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

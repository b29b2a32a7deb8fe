/** Counts the subrequests of each invocation, and checks that no replica runs needless timers. */
import { afterEach, describe, expect, test } from "vitest";
import { type Body, Group, NAMES } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

const most = () => Math.max(...group.platform.invocations.map(({ subrequests }) => subrequests));

describe("the number of subrequests per invocation is bounded", () => {
  test("under constant load", async () => {
    group = await Group.founded();
    const calls = () => group.platform.invocations.reduce((sum, { subrequests }) => sum + subrequests, 0);
    const before = calls();
    const stop = group.load(20);
    await group.time.pass(600);
    stop();
    expect(calls() - before).toBeGreaterThan(250);
    expect(most()).toBeLessThan(100);
  });

  const LIMIT = 40;
  /**
   * The extra subrequests allowed for heartbeats, which a leader keeps sending while it waits up to a second
   * for a new invocation.
   */
  const MEANWHILE = 2 * Math.ceil(1000 / 75);
  const variables = {
    INVOCATION_SUBREQUESTS: String(LIMIT),
    INVOCATION_MS: "600000",
    SLEEP_AFTER_MS: "0",
  };

  const LIMITS = {
    "by their number": variables,
    "by age": {
      SLEEP_AFTER_MS: "0",
      INVOCATION_SUBREQUESTS: "1000000",
      INVOCATION_MS: String((LIMIT / 2) * 75),
    },
  };
  for (const [how, limited] of Object.entries(LIMITS)) {
    test(`on a leader that never received a request (invocations limited ${how})`, async () => {
      group = await Group.founded({ variables: limited });
      await group.time.pass(20_000);
      expect(most()).toBeLessThanOrEqual(LIMIT + MEANWHILE);
    });
  }

  test("on a leader that has received no request since an operator restarted it", async () => {
    group = await Group.founded({ variables });
    for (const name of NAMES) await group.fault(name, "stop");
    for (const name of NAMES) await group.fault(name, "start");
    group.platform.invocations.splice(0, group.platform.invocations.length - 1);
    await group.time.pass(20_000);
    expect(group.seen.commit).toBeGreaterThan(0);
    expect(most()).toBeLessThanOrEqual(LIMIT + MEANWHILE);
  });

  for (const which of [0, 1] as const) {
    test(`on a leader whose follower ${which + 1} does not respond`, async () => {
      group = await Group.founded({ variables });
      const lost = group.followers[which];
      group.platform.fate = ({ to }) => (to === lost ? "lost" : "arrives");
      await group.time.pass(20_000);
      // Allow for the unreachable replica's campaigns, which call both peers once per election timeout.
      // That's still far below the 500 calls that a leader's heartbeats would make in a single invocation.
      const campaigns = 2 * Math.ceil(20_000 / 300);
      expect(most()).toBeLessThanOrEqual(Math.max(LIMIT + 2 * MEANWHILE, campaigns));
    });

    test(`on a leader whose follower ${which + 1} has lost its storage`, async () => {
      group = await Group.founded({ variables });
      group.platform.wipe(group.followers[which]);
      await group.time.pass(20_000);
      expect(most()).toBeLessThanOrEqual(LIMIT + 2 * MEANWHILE);
    });
  }
});

test("call depth between replicas does not grow during a minute without clients", async () => {
  group = await Group.founded({ variables: { SLEEP_AFTER_MS: "0", INVOCATION_MS: "1000" } });
  const { leader } = group;
  await group.time.pass(60_000);
  expect(group.leader).toBe(leader);

  expect(Math.max(...group.platform.invocations.slice(-1000).map(({ depth }) => depth))).toBeLessThanOrEqual(
    2,
  );
});

test("a cluster under load never clears a timer, because workerd would leak it", async () => {
  group = await Group.founded();
  const before = group.time.timersCleared;
  const stop = group.load(2);
  await group.time.pass(2_500);
  stop();
  expect(group.time.timersCleared - before).toBe(0);
});

describe("a leader without requests runs its timer only for heartbeats", () => {
  const WORKER = { worker_id: "worker", boot_id: "boot" };
  const task = (taskId: string): Body => ({
    type: "submit-task",
    task: {
      task_id: taskId,
      circuit: "noop",
      circuit_type: "noop",
      input: {},
      blinding: "0",
      content_hash: taskId,
      public_inputs: [],
      priority: 0,
      max_attempts: 4,
      tags: [],
    },
  });

  async function timersPerSecond(): Promise<number> {
    const { timersRun } = group.time;
    const before = timersRun.get(group.leader) ?? 0;
    await group.time.pass(1000);
    return (timersRun.get(group.leader) ?? 0) - before;
  }

  async function granted(): Promise<string> {
    const response = await group.time.outcome(group.pull({ ...WORKER, max: 1, wait_ms: 0 }));
    const lease =
      response.type === "applied" && response.outcome.type === "granted"
        ? response.outcome.leases[0]
        : undefined;
    if (!lease) throw new Error(`nothing was granted: ${JSON.stringify(response)}`);
    return lease.lease_id;
  }

  test("with nothing to do", async () => {
    group = await Group.founded();
    expect(await timersPerSecond()).toBeLessThan(40);
  });

  test("while a fully occupied worker is long-polling and a delayed task is due", async () => {
    group = await Group.founded();
    await group.apply({
      type: "register-worker",
      worker: { ...WORKER, max_concurrent_tasks: 1, circuits: ["noop"], labels: {} },
    });
    await group.apply(task("01HZZZZZZZZZZZZZZZZZZZZZZ1"));
    await group.apply({
      type: "fail-lease",
      lease_id: await granted(),
      worker_id: WORKER.worker_id,
      error_code: "unlucky",
      message: "again, please",
      retryable: true,
    });
    await group.apply(task("01HZZZZZZZZZZZZZZZZZZZZZZ2"));
    const leaseId = await granted();
    await group.time.outcome(
      group.call(group.leader, "/heartbeat", { ...WORKER, leases: [{ lease_id: leaseId }] }),
    );
    const waiting = group.pull({ ...WORKER, max: 1, wait_ms: 20_000 });
    for (let second = 0; second < 10; second++) expect(await timersPerSecond()).toBeLessThan(40);
    const response = await group.time.outcome(waiting, 15_000);
    expect(response).toMatchObject({ type: "applied", outcome: { type: "granted", leases: [] } });
  });
});

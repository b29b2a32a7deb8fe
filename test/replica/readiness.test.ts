/** Tests that failing replicas don't claim to be ready, healthy or the leader. */
import { afterEach, describe, expect, test, vi } from "vitest";
import type { Leadership } from "../../src/protocol/rpc.ts";
import { Applier } from "../../src/replica/consensus/apply.ts";
import { EVENT, Group, NAMES } from "./harness.ts";

const DETECTION_MS = 2_000;
const RETRY_MS = 30_000;
const VARIABLES = { PARTITION_DETECTION_MS: String(DETECTION_MS), SLEEP_AFTER_MS: "1000" };

interface Health {
  readonly status: string;
  readonly reason?: string;
  readonly raft: { readonly is_leader: boolean; readonly asleep: boolean };
}

let group: Group;
afterEach(() => group.release());

async function look<Result>(name: string, what: string): Promise<Result> {
  const looked = group.call<{ result: Result }>(name, "/observe", { what });
  return (await group.time.outcome(looked)).result;
}
const healthOf = (name: string) => look<Health>(name, "health");

/** Determines readiness in the same way as `/readyz`. */
async function ready(): Promise<boolean> {
  const looks = NAMES.map((name) =>
    group.call<{ result: Leadership }>(name, "/observe", { what: "leadership" }),
  );
  const seen = (await group.time.outcome(Promise.all(looks))).map(({ result }) => result);
  return seen.some((one) => one.ready) || seen.filter((one) => one.asleep === true).length >= 2;
}

/** Sends a write to every replica, as the router would. The write is expected to fail. */
function writeInVain(): void {
  const command = { v: 1, id: "in-vain", ...EVENT };
  for (const name of NAMES) void group.call(name, "/propose", { command }).catch(() => undefined);
}

/** Evicts all replicas from memory. */
function evict(): void {
  for (const name of NAMES) group.platform.instance(name).destroy();
}

async function idle(): Promise<void> {
  group = await Group.founded({ variables: VARIABLES });
  await group.apply(EVENT);
  await group.time.pass(3_000);
  evict();
  expect(await ready()).toBe(true);
}

describe("a group that cannot wake", () => {
  test("reports that it isn't ready, and retries every 30 s until it recovers", async () => {
    await idle();
    group.platform.fate = () => "lost";
    writeInVain();
    await group.time.pass(DETECTION_MS + 1_000);
    expect(await ready()).toBe(false);
    let tries = 0;
    for (let second = 0; second < 120; second++) {
      evict();
      const before = group.platform.invocations.length;
      expect(await ready()).toBe(false);
      await group.time.pass(1_000);
      const calls = group.platform.invocations.slice(before).reduce((sum, one) => sum + one.subrequests, 0);
      if (calls > 0) tries++;
    }
    expect(tries).toBeGreaterThanOrEqual(3);
    expect(tries).toBeLessThanOrEqual(NAMES.length * 4);
    // If another retry is due, this readiness check triggers it.
    await ready();
    evict();
    for (const name of NAMES) {
      expect(await healthOf(name)).toMatchObject({
        status: "unhealthy",
        reason: expect.stringContaining("triggers a retry"),
        raft: { is_leader: false, asleep: false },
      });
    }

    group.platform.fate = () => "arrives";
    await group.time.pass(RETRY_MS);
    await ready();
    await group.time.pass(1_000);
    expect(await ready()).toBe(true);
  });

  test("is not ready if every replica crashes as soon as a leader is elected", async () => {
    await idle();
    const { term } = group.seen;
    const { apply } = Applier.prototype;
    const failing = vi.spyOn(Applier.prototype, "apply").mockImplementation(function (
      this: Applier,
      entries,
      ...others
    ) {
      if (entries.some((entry) => entry.term > term)) throw new Error("string or blob too big");
      apply.call(this, entries, ...others);
    });
    writeInVain();
    await group.time.pass(5_000);
    expect(group.logs.some((line) => line.includes("string or blob too big"))).toBe(true);
    for (let second = 0; second < 20; second++) {
      expect(await ready()).toBe(false);
      await group.time.pass(1_000);
    }
    failing.mockRestore();
    // After three failures, a replica waits a minute before restarting.
    await group.time.pass(60_000);
    await ready();
    await group.time.pass(1_000);
    expect(await ready()).toBe(true);
    await group.apply(EVENT);
  });
});

test("a status request triggers an election after an active cluster restarts", async () => {
  group = await Group.founded({ variables: VARIABLES });
  await group.apply(EVENT);
  evict();
  expect(await ready()).toBe(false);
  for (const name of NAMES) {
    const { status, raft } = await healthOf(name);
    expect([name, status, raft.is_leader]).toEqual([name, "degraded", false]);
  }
  await group.time.pass(1_000);
  expect(await ready()).toBe(true);
});

test("an active cluster that restarts repeatedly is ready soon after each restart", async () => {
  group = await Group.founded({ variables: { ...VARIABLES, SLEEP_AFTER_MS: "60000" } });
  for (let restart = 0; restart < 3; restart++) {
    evict();
    expect(await ready()).toBe(false);
    await group.time.pass(1_000);
    expect(await ready()).toBe(true);
  }
});

test("a leader whose followers respond but store nothing is unhealthy and not ready", async () => {
  group = await Group.founded({ variables: VARIABLES });
  await group.apply(EVENT);
  expect(await healthOf(group.leader)).toMatchObject({ status: "healthy" });
  group.platform.fate = ({ messages }) =>
    messages.some(({ type }) => type === "append-request") ? "lost" : "arrives";
  void group.propose(EVENT);
  await group.time.pass(DETECTION_MS + 500);
  expect((await look<Leadership>(group.leader, "leadership")).leads).toBe(true);
  expect(await ready()).toBe(false);
  const health = await healthOf(group.leader);
  expect(health).toMatchObject({ status: "unhealthy", reason: expect.stringContaining("has not applied") });
});

test("a replica that has failed and was not restarted is unhealthy, and its leader reports it as unreachable", async () => {
  group = await Group.founded({ variables: { ...VARIABLES, SLEEP_AFTER_MS: "0" } });
  await group.apply(EVENT);
  for (const name of group.followers) group.platform.instance(name).destroy = () => undefined;
  // The leader has already applied the entry, so the next call to `apply` comes from a follower.
  vi.spyOn(Applier.prototype, "apply").mockImplementationOnce(() => {
    throw new Error("disk I/O error");
  });
  await group.time.pass(DETECTION_MS + 500);
  const [line = ""] = group.logs.filter((one) => one.includes("disk I/O error"));
  const failed = group.followers.find((name) => line.includes(name)) ?? "";
  expect(await healthOf(failed)).toMatchObject({
    status: "unhealthy",
    reason: expect.stringContaining("this replica failed"),
  });
  const { warnings } = await look<{ warnings: readonly string[] }>(group.leader, "cluster");
  expect(warnings).toEqual([`${failed} has not responded for more than ${DETECTION_MS / 1_000} s`]);
});

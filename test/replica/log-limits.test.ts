/**
 * Tests the log's size limits. The log must be compacted even if it has few rows with many entries each, and
 * writes must be rejected while it is full.
 */
import { afterEach, describe, expect, test, vi } from "vitest";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { FORWARD_MS } from "../../src/router/cluster-client/cluster-client.ts";
import { putOperation } from "../state-machine/machine.ts";
import { EVENT, Group, NAMES, rowsOf, submission } from "./harness.ts";
import type { Call } from "./platform.ts";

let group: Group;
afterEach(() => group.release());

function checkpointOf(name: string): number {
  const [row] = group.platform
    .instance(name)
    .disk.exec("SELECT body FROM state WHERE key = 'checkpoint'", []).rows;
  return (JSON.parse((row as { readonly body: string }).body) as { readonly index: number }).index;
}
const logOf = (name: string) => rowsOf(group.platform.instance(name).disk);

test("writes are rejected as overloaded while the log is full, and accepted again after a checkpoint", async () => {
  const variables = {
    CHECKPOINT_ENTRIES: "10",
    MAX_LOG_ENTRIES: "40",
    LOG_TAIL_ENTRIES: "2",
    MAX_BATCH_ENTRIES: "1",
  };
  group = await Group.founded({ variables });
  const { platform, time } = group;
  for (let count = 0; count < 30; count++) await group.apply(EVENT);
  const { leader } = group;
  const before = logOf(leader).at(-1)?.last ?? 0;
  // Drop the responses to appends but not to heartbeats, so that the leader keeps its role but can't commit.
  platform.fateOfAnswer = (call) =>
    call.from.name === leader && call.carries("append-request") ? "lost" : "arrives";
  const responses: ProposeResponse[] = [];
  for (let count = 0; count < 60; count++) {
    void group.propose(EVENT).then((response) => responses.push(response));
    await time.pass(5);
  }
  const full = { type: "unavailable", code: "overloaded", retry_after_ms: 1000 };
  expect(responses.length).toBeGreaterThan(5);
  for (const response of responses) expect(response).toMatchObject(full);
  const appended = (logOf(leader).at(-1)?.last ?? 0) - before;
  expect(appended).toBeGreaterThan(25);
  expect((logOf(leader).at(-1)?.last ?? 0) - checkpointOf(leader)).toBe(40);
  platform.fateOfAnswer = () => "arrives";
  await time.until("all that was accepted is committed", 10_000, () => responses.length === 60);
  expect(responses.filter(({ type }) => type === "applied")).toHaveLength(appended);
  expect(responses.filter(({ type }) => type === "unavailable")).toHaveLength(60 - appended);
  expect((await group.apply(EVENT)).type).toBe("applied");
});

test("a log with many entries in each row stays below its limit", async () => {
  const variables = { CHECKPOINT_ENTRIES: "100", MAX_LOG_ENTRIES: "400", LOG_TAIL_ENTRIES: "20" };
  group = await Group.founded({ variables });
  for (let round = 0; round < 12; round++) {
    const batch = Array.from({ length: 40 }, () => group.propose(EVENT));
    const responses = await group.time.outcome(Promise.all(batch));
    expect(responses.filter(({ type }) => type !== "applied")).toEqual([]);
    for (const name of NAMES) {
      const rows = logOf(name);
      const entries = (rows.at(-1)?.last ?? 0) - (rows[0]?.first ?? 0) + 1;
      expect(entries).toBeLessThan(300);
    }
  }
  expect(logOf(group.leader).length).toBeLessThan(20);
});

test("a backlog is full only if a checkpoint wouldn't make space", async () => {
  group = await Group.founded({ variables: { MEMORY_MB: "64", CHECKPOINT_ENTRIES: "5000" } });
  let submitted = 0;
  const submit = async (): Promise<string> => {
    const items = Array.from({ length: 100 }, (_, index) => ({
      index,
      task: Object(submission(submitted++)).task,
    }));
    const { type } = await group.time.outcome(group.propose({ type: "submit-batch", items }));
    await group.time.pass(10);
    return type;
  };
  while ((await submit()) === "applied");
  await group.time.outcome(group.call(group.leader, "/checkpoint", {}));
  expect(submitted).toBeGreaterThan(5_000);
  expect(await submit()).toBe("unavailable");
});

describe("large events", () => {
  const LARGE = { ...EVENT, body: JSON.stringify("x".repeat(1_000_000)) } as const;

  /**
   * Returns the size of the entries since the last checkpoint, which a replica keeps in memory and replays at
   * startup.
   */
  function pendingBytes(name: string): number {
    const checkpoint = checkpointOf(name);
    return logOf(name).reduce((sum, { last, bytes }) => sum + (last > checkpoint ? bytes : 0), 0);
  }

  test("trigger early checkpoints, which keep memory usage and log size bounded", async () => {
    group = await Group.founded();
    for (let count = 0; count < 50; count++) {
      await group.apply(LARGE);
      for (const name of NAMES) if (count > 10) expect(pendingBytes(name)).toBeLessThan(12_000_000);
    }
    await group.time.pass(100);
    for (const name of NAMES)
      expect(logOf(name).reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(45_000_000);
  });

  test("trigger a checkpoint when they fill the memory, so that writes keep succeeding", async () => {
    // The limit is 3.3 MB per replica, which two events reach before a regular checkpoint is due.
    group = await Group.founded({ variables: { MEMORY_MB: "64" } });
    const responses: string[] = [];
    for (let count = 0; count < 10; count++) {
      responses.push((await group.time.outcome(group.propose(LARGE))).type);
      await group.time.pass(100);
    }
    expect(responses).toEqual(Array(10).fill("applied"));
  });

  test("are read a few at a time, however many readers there are", async () => {
    group = await Group.founded();
    await group.apply(putOperation("large", { payload: JSON.stringify("x".repeat(600_000)) }));
    const read = { query: { type: "operation", operation_id: "large" }, consistency: "stale" };
    let answered = 0;
    const reads = Array.from({ length: 10 }, () =>
      group.call(group.leader, "/read", read).finally(() => answered++),
    );
    await reads[0];
    await new Promise((resolve) => setImmediate(resolve));
    expect(answered).toBe(2);
    expect(await group.time.outcome(Promise.all(reads))).toMatchObject(reads.map(() => ({ type: "answer" })));
  });

  test.for([
    { wait_ms: 0, late_ms: 2_500, last: { type: "answer" } },
    { wait_ms: 0, late_ms: FORWARD_MS - 1_000, last: { code: "overloaded" } },
    { wait_ms: 20_000, late_ms: 2_500, last: { type: "answer" } },
    { wait_ms: 20_000, late_ms: FORWARD_MS - 1_000, last: { code: "overloaded" } },
  ])("aren't read for a router that is about to give up: %o", async ({ wait_ms, late_ms, last }) => {
    group = await Group.founded();
    await group.apply(putOperation("large", { payload: JSON.stringify("x".repeat(600_000)) }));
    const read = { query: { type: "operation", operation_id: "large" }, consistency: "stale", wait_ms };
    const reads = Array.from({ length: 10 }, () => group.call(group.leader, "/read", read));
    await reads[0];
    group.time.skip(wait_ms + late_ms);
    const responses = await group.time.outcome(Promise.all(reads));
    expect(responses[0]).toMatchObject({ type: "answer" });
    expect(responses.at(-1)).toMatchObject(last);
  });

  test("are split across several checkpoints even if they are committed together", async () => {
    group = await Group.founded();
    const { leader, platform } = group;
    const { disk } = platform.instance(leader);
    const checkpoints: number[] = [];
    const exec = disk.exec.bind(disk);
    vi.spyOn(disk, "exec").mockImplementation((query, bindings) => {
      if (bindings[0] === "checkpoint" && !query.startsWith("SELECT"))
        checkpoints.push((JSON.parse(String(bindings[1])) as { readonly index: number }).index);
      return exec(query, bindings);
    });
    const isAppend = (call: Call) => call.from.name === leader && call.carries("append-request");
    platform.fateOfAnswer = (call) => (isAppend(call) ? "lost" : "arrives");
    const responses: Promise<ProposeResponse>[] = [];
    for (let count = 0; count < 28; count++) {
      responses.push(group.propose(LARGE));
      await group.time.pass(10);
    }
    expect(checkpoints).toEqual([]);
    platform.fateOfAnswer = () => "arrives";
    const applied = await group.time.outcome(Promise.all(responses));
    expect(applied.map(({ type }) => type)).toEqual(applied.map(() => "applied"));
    for (const [nth, index] of checkpoints.entries())
      expect(index - (checkpoints[nth - 1] ?? 0)).toBeLessThanOrEqual(14);
    expect(checkpoints.length).toBeGreaterThanOrEqual(2);
  });
});

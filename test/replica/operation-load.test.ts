/** Tests batches of operations, and the removal of expired and deleted ones, on real replicas in virtual time. */
import { afterEach, expect, test, vi } from "vitest";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import type { Engine } from "../../src/replica/engine.ts";
import { putOperation } from "../state-machine/machine.ts";
import { type Body, EVENT, Group, type GroupOptions, NAMES } from "./harness.ts";

let group: Group;
const engines = new Map<string, Engine>();
afterEach(() => {
  group.release();
  vi.restoreAllMocks();
});

async function found(options: GroupOptions = {}): Promise<void> {
  group = await Group.founded({ ...options, started: (engine, { name }) => engines.set(name, engine) });
}

let sent = 0;
const operations = (count: number, options?: Parameters<typeof putOperation>[1]) =>
  Array.from({ length: count }, () => putOperation(`o${++sent}`, options));
const stored = () => NAMES.map((name) => engines.get(name)?.stateMachine.operationSpace.count);

async function batch(bodies: readonly Body[], expiresInMs = 5_000): Promise<readonly ProposeResponse[]> {
  const sequence = {
    commands: bodies.map((body) => group.commandOf(body, `c${++sent}`)),
    expires_in_ms: expiresInMs,
  };
  const call = group.call<{ answers: ProposeResponse[] }>(group.leader, "/proposals", {
    proposals: [],
    sequence,
  });
  return (await group.time.outcome(call)).answers;
}

test("once the leader's queue declines an item, it declines the smaller ones after it too", async () => {
  await found();
  // A test's digest repeats the payload, so each of these commands has about 1 MB.
  const large = operations(9, { payload: `"${"x".repeat(499_000)}"` });
  const answers = await batch([...large, ...operations(3)]);
  expect(answers.map(({ type }) => type)).toEqual([...Array(8).fill("applied"), "unavailable"]);
  await group.time.pass(500);
  expect(stored()).toEqual([8, 8, 8]);
});

test("once admission control declines an item, the leader declines the rest", async () => {
  await found();
  const unknown = { ...putOperation("newer"), v: 1_000 };
  const answers = await batch([...operations(2), unknown, ...operations(2)]);
  expect(answers).toMatchObject([{ type: "applied" }, { type: "applied" }, { code: "version-unknown" }]);
  await group.time.pass(500);
  expect(stored()).toEqual([2, 2, 2]);
});

test("expiry doesn't wake an idle cluster, and one write then starts a job that removes everything", async () => {
  await found();
  for (let round = 0; round < 4; round++) await batch(operations(500, { ttl_ms: 60_000 }));
  await group.time.pass(30_000);
  const invocations = group.platform.invocations.length;
  await group.time.pass(600_000);
  expect([group.platform.invocations.length, ...stored()]).toEqual([invocations, 2_000, 2_000, 2_000]);

  const { index } = await group.apply(EVENT);
  await group.time.pass(30_000);
  expect(stored()).toEqual([0, 0, 0]);
  const leader = engines.get(group.leader);
  expect([leader?.appliedIndex, leader?.quiescence.idle]).toEqual([index + 4, true]);
});

test("a follower that catches up with a large deletion never holds all of its changes at once", async () => {
  let most = 0;
  await found({
    variables: { LOG_TAIL_ENTRIES: "1000" },
    applied: (_, { stateMachine }) => {
      most = Math.max(most, stateMachine.changes);
    },
  });
  for (let round = 0; round < 48; round++) await batch(operations(500, { ttl_ms: 86_400_000 }));
  const { index } = await group.apply(EVENT);
  await group.time.pass(500);
  const [follower] = group.followers;
  await group.fault(follower, "isolate");
  await group.apply({ type: "delete-operations", through: index });
  await group.time.until("the leader has removed them", 60_000, () => stored().includes(0));
  await group.fault(follower, "heal");
  await group.time.until("every replica has removed them", 60_000, () =>
    stored().every((count) => count === 0),
  );
  expect(group.logs.join()).not.toContain("snapshot: installed");
  expect(most).toBeLessThan(21_000);
});

test("an applied entry is completed even if the checkpoint after it fails", async () => {
  const applied = new Set<string>();
  await found({ applied: ({ index }, _, { name }) => applied.add(`${name} ${index}`) });
  const { leader } = group;
  const checkpoints = engines.get(leader)?.checkpoints;
  if (checkpoints === undefined) throw new Error("the leader has no engine");
  vi.spyOn(checkpoints, "takeIfManyChanges").mockImplementationOnce(() => {
    throw new Error("the checkpoint failed");
  });
  const index = group.seen.commit + 1;
  group.propose(EVENT).catch(() => {});
  await group.time.until("the checkpoint has failed", 1_000, () => engines.get(leader)?.closed === true);
  expect(applied).toContain(`${leader} ${index}`);
});

test("a cluster whose storage is full accepts writes soon after a few large operations are deleted", async () => {
  await found({ variables: { STORAGE_MB: "100" } });
  const large = () => operations(1, { ttl_ms: 86_400_000, payload: `"${"x".repeat(200_000)}"` });
  let index = 0;
  for (let [answer] = await batch(large()); answer?.type === "applied"; [answer] = await batch(large()))
    index = answer.index;
  expect(await batch([EVENT])).toMatchObject([{ detail: expect.stringContaining("STORAGE_MB") }]);
  await group.apply({ type: "delete-operations", through: index });
  await group.time.pass(5_000);
  await batch([EVENT]);
  await group.time.pass(5_000);
  expect(await batch([EVENT])).toMatchObject([{ type: "applied" }]);
});

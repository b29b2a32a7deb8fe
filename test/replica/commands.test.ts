/**
 * Tests how the leader handles commands: which ones it rejects, when it replicates them, and what happens if
 * a disk write fails.
 */
import { afterEach, describe, expect, test } from "vitest";
import type { PeerMessage } from "../../src/protocol/codec.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { withVersion } from "../../src/replica/leader/admission.ts";
import { type Command, RULES_VERSION } from "../../src/state-machine/index.ts";
import { AUTOMATIC_RULES } from "../../src/state-machine/rules.ts";
import { EVENT, Group, NAMES, rowsOf } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

const carriesEntries = (message: PeerMessage) =>
  message.type === "append-request" && message.entries.length > 0;

describe("an unsupported command", () => {
  for (const [what, body] of Object.entries({
    "of another type": { type: "cancel-everything", task_id: "x" },
    "of another version": { ...EVENT, v: RULES_VERSION + 1 },
  })) {
    test(`${what} is rejected with advice to upgrade, and nothing is appended`, async () => {
      group = await Group.founded();
      const before = NAMES.map((name) => rowsOf(group.platform.instance(name).disk));
      const response = await group.time.outcome(group.propose(body));
      expect(response).toMatchObject({ type: "unavailable", code: "version-unknown" });
      expect(response.type === "unavailable" && response.detail).toMatch(/upgrade/);
      await group.time.pass(1000);
      expect(NAMES.map((name) => rowsOf(group.platform.instance(name).disk))).toEqual(before);
      expect(await group.apply(EVENT)).toMatchObject({ type: "applied" });
    });
  }
});

describe("during a rolling upgrade", () => {
  const EVENT_OF_1: Command = { v: 1, id: "a", type: "append-event", kind: "noted", body: "{}" };
  const NEWEST: Command = { ...EVENT_OF_1, v: RULES_VERSION };

  test("commands are appended with the newest state machine version that all replicas support", () => {
    // The previous release supports `AUTOMATIC_RULES`, so the leader needn't have heard from any replica.
    expect(withVersion(EVENT_OF_1, 1, 3)).toEqual({ ...EVENT_OF_1, v: AUTOMATIC_RULES });
    expect(withVersion(EVENT_OF_1, RULES_VERSION, 3, RULES_VERSION)).toEqual(NEWEST);
  });

  test("a new command type is rejected until the cluster supports its version", () => {
    const response = withVersion(NEWEST, AUTOMATIC_RULES, 3, RULES_VERSION);
    expect(response).toMatchObject({ type: "unavailable", code: "version-unknown" });
    expect(withVersion(NEWEST, RULES_VERSION, 3, RULES_VERSION)).toBe(NEWEST);
    expect(withVersion(NEWEST, 1, RULES_VERSION)).toBe(NEWEST);
  });
});

describe("the leader's appends", () => {
  test("are sent before its own disk write, even when many commands are queued", async () => {
    group = await Group.founded({ flush_ms: 10, variables: { MAX_BATCH_ENTRIES: "10" } });
    const { platform, time } = group;
    // A cluster's first command also adds the checksum columns.
    await group.apply(EVENT);
    await time.pass(100);
    let sent = 0;
    let afterWrite = 0;
    platform.watch = (call) => {
      if (!call.messages.some(carriesEntries)) return;
      sent++;
      if (call.behindWrite) afterWrite++;
    };
    const stop = group.load(64);
    await time.pass(400);
    stop();
    expect(sent).toBeGreaterThan(40);
    expect(afterWrite).toBe(0);
  });

  test("arrive in order, even if their latencies differ", async () => {
    group = await Group.founded({ flush_ms: 3 });
    const { platform, time, random, seen } = group;
    let appends = 0;
    platform.watchAnswer = (_, messages) => {
      for (const message of messages) {
        if (message.type !== "append-response") continue;
        appends++;
        if (message.outcome.type === "conflict") seen.conflicts++;
      }
    };
    platform.latency = () => random.between(5, 35);
    const stop = group.load(48);
    await time.pass(1_200);
    stop();
    expect(appends).toBeGreaterThan(50);
    expect(seen.conflicts).toBe(0);
  });

  test("use a new stub after the previous one broke", async () => {
    group = await Group.founded();
    const { platform, time } = group;
    for (let round = 0; round < 5; round++) {
      let lost = 0;
      platform.fate = () => (lost++ < 4 ? "lost" : "arrives");
      await time.until("calls that are lost", 500, () => lost >= 4);
      expect(await group.apply(EVENT)).toMatchObject({ type: "applied" });
    }
  });
});

test("the cluster recovers after a failed flush terminates the leader's instance", async () => {
  group = await Group.founded();
  const { platform, time, leader, seen } = group;
  const failing = platform.instance(leader);
  let lost = 0;
  let applied = 0;
  const stop = group.load(16, ({ type }) => {
    if (type === "applied") applied++;
    else lost++;
  });
  await time.pass(50);
  platform.failFlush = (instance) => instance === failing;
  await time.until("the end of the instance", 100, () => failing.destroyed);
  await time.until(
    "another leader",
    3000,
    () => seen.leader !== undefined && seen.term > 1 && seen.commit > 0,
  );
  expect(lost).toBeGreaterThan(0);
  const before = applied;
  await time.pass(200);
  stop();
  expect(applied).toBeGreaterThan(before);
});

test("the leader drops a queued command whose client has timed out, but keeps the commands behind it", async () => {
  group = await Group.founded({ flush_ms: 50 });
  const { leader, time } = group;
  const propose = (id: string, expiresInMs?: number): Promise<ProposeResponse> =>
    group.call(leader, "/propose", { command: { v: 1, id, ...EVENT }, expires_in_ms: expiresInMs });
  const first = propose("first");
  await time.pass(10);
  const impatient = propose("impatient", 20);
  const patient = propose("patient", 5_000);
  const [, dropped, applied] = await time.outcome(Promise.all([first, impatient, patient]));
  expect(dropped).toMatchObject({ type: "unavailable", code: "overloaded" });
  expect(applied).toMatchObject({ type: "applied", outcome: { seq: 2 } });
});

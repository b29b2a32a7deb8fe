/**
 * Tests log entries that make the state machine throw. The real one has no known bug, so we mock it to throw
 * on events of kind `faulty`, after it has already changed its state.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { LogEntry } from "../../src/protocol/codec.ts";
import { Applier } from "../../src/replica/consensus/apply.ts";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { type Command, UnknownCommand } from "../../src/state-machine/index.ts";
import { differences, recordsOf } from "../support/records.ts";
import { type Body, EVENT, Group, NAMES } from "./harness.ts";
import { Disk, storageOn } from "./platform.ts";

const defect = vi.hoisted(() => ({ strike: (_command: Command): void => {} }));
vi.mock("../../src/state-machine/apply-command.ts", async (original) => {
  const real = await original<typeof import("../../src/state-machine/apply-command.ts")>();
  const applyCommand: typeof real.applyCommand = (parts, command, place) => {
    const outcome = real.applyCommand(parts, command, place);
    defect.strike(command);
    return outcome;
  };
  return { ...real, applyCommand };
});

const FAULTY: Body = { ...EVENT, kind: "faulty" };

function isFaulty(command: Command): boolean {
  return command.type === "append-event" && command.kind === "faulty";
}

let group: Group;
beforeEach(() => {
  defect.strike = (command) => {
    if (isFaulty(command)) throw new TypeError("this event has no colour");
  };
});
afterEach(() => group.release());

const diskOf = (name: string) => group.platform.instance(name).disk;
const instances = () => NAMES.map((name) => group.platform.instance(name));

async function metric(name: string, metric: string): Promise<number> {
  const { result } = await group.time.outcome(
    group.call<{ result: string }>(name, "/observe", { what: "metrics" }),
  );
  return Number(new RegExp(`^${metric}(?:{.*})? (\\S+)$`, "m").exec(result)?.[1]);
}

/** Lets all replicas catch up, and asserts that their tables are identical. */
async function expectEqualRecords(): Promise<void> {
  await group.time.pass(2_000);
  const taken = [];
  for (const name of NAMES) {
    const response = group.call<{ result: { checkpoint_index: number } }>(name, "/checkpoint", {});
    taken.push((await group.time.outcome(response)).result.checkpoint_index);
  }
  expect(new Set(taken).size, String(taken)).toBe(1);
  const [first, ...others] = NAMES.map((name) => recordsOf((query) => diskOf(name).exec(query, []).rows));
  if (first === undefined) throw new Error("a group has three replicas");
  for (const other of others) expect(differences(first, other)).toEqual([]);
}

function expectFailed(response: ProposeResponse): void {
  if (response.type !== "applied") throw new Error(JSON.stringify(response));
  const { index, outcome } = response;
  expect(outcome).toMatchObject({ type: "refused", code: "command-failed", log_index: index });
}

describe("a command that the state machine fails to apply", () => {
  test("returns command-failed with its log index, without changing state or stopping any replica", async () => {
    group = await Group.founded();
    const before = instances();
    expect((await group.apply(EVENT)).outcome).toMatchObject({ seq: 1 });
    expectFailed(await group.apply(FAULTY));
    expect((await group.apply(EVENT)).outcome).toMatchObject({ seq: 2 });
    await expectEqualRecords();
    expect(instances()).toEqual(before);
    for (const name of NAMES) expect(await metric(name, "troika_entries_failed_total")).toBe(1);
    const reports = group.logs.filter((line) => line.includes("this event has no colour"));
    expect(reports).toHaveLength(3);
  });

  test("does not affect the other commands in its batch", async () => {
    group = await Group.founded();
    const bodies = Array.from({ length: 40 }, (_, nth) => (nth % 7 === 3 ? FAULTY : EVENT));
    const responses = await group.time.outcome(Promise.all(bodies.map((body) => group.propose(body))));
    const seqs = responses.flatMap((response, nth) => {
      if (bodies[nth] === FAULTY) expectFailed(response);
      const outcome = response.type === "applied" ? response.outcome : undefined;
      return outcome?.type === "event-appended" ? outcome.seq : [];
    });
    expect(seqs).toEqual(Array.from({ length: 34 }, (_, nth) => nth + 1));
    await expectEqualRecords();
  });

  test("is rate-limited if clients keep retrying it", async () => {
    group = await Group.founded();
    const responses: ProposeResponse[] = [];
    for (let nth = 0; nth < 300; nth++) {
      responses.push(await group.time.outcome(group.propose(FAULTY)));
      await group.time.pass(100);
    }
    const failures = responses.filter(({ type }) => type === "applied").length;
    expect(failures).toBeGreaterThan(4);
    expect(failures).toBeLessThan(8);
    expect(responses.at(-1)).toMatchObject({ type: "unavailable", code: "overloaded" });
    const other = await group.apply({ type: "cancel-task", task_id: "none" });
    expect(other.outcome).toMatchObject({ code: "task-not-found" });
  });

  test("is also skipped by a replica that catches up after a restart", async () => {
    group = await Group.founded();
    const [away] = group.followers;
    await group.fault(away, "stop");
    await group.apply(EVENT);
    expectFailed(await group.apply(FAULTY));
    await group.apply(EVENT);
    await group.fault(away, "start");
    await expectEqualRecords();
  });

  test("is skipped again by replicas that were killed before checkpointing past it", async () => {
    group = await Group.founded();
    const { platform } = group;
    await group.apply(EVENT);
    let killed = 0;
    platform.strike = (_, step) =>
      step === "INSERT state checkpoint" && killed < 3 && ++killed ? "killed" : undefined;
    void group.propose(FAULTY).catch(() => {});
    await group.time.until("all were killed", 5_000, () => killed > 0);
    const next = { ...EVENT, id: "next" };
    const outcomes: ProposeResponse[] = [];
    while (!outcomes.some(({ type }) => type === "applied")) {
      void group.propose(next).then(
        (response) => outcomes.push(response),
        () => {},
      );
      await group.time.pass(500);
    }
    expect(killed).toBe(3);
    expect(outcomes.at(-1)).toMatchObject({ outcome: { type: "event-appended", seq: 2 } });
    await expectEqualRecords();
  });

  test("does not prevent a replica from catching up from a snapshot", async () => {
    const variables = { CHECKPOINT_ENTRIES: "20", LOG_TAIL_ENTRIES: "2", MAX_BATCH_ENTRIES: "1" };
    group = await Group.founded({ variables });
    const [away] = group.followers;
    await group.fault(away, "stop");
    const large: Body = { ...EVENT, body: JSON.stringify("x".repeat(50_000)) };
    for (let nth = 0; nth < 60; nth++) await group.apply(large);
    const taken = () => group.logs.some((line) => line.includes("snapshot: installed"));
    await group.fault(away, "start");
    await group.time.until("a snapshot is pulled", 5_000, () =>
      group.logs.some((line) => line.includes("snapshot: pulling")),
    );
    let failed = 0;
    for (; failed < 3; failed++) expectFailed(await group.apply(FAULTY));
    expect(taken()).toBe(false);
    await group.time.until("a snapshot was taken in", 20_000, taken);
    await expectEqualRecords();
  });
});

test("the leader backs off before retrying a maintenance command that failed", async () => {
  group = await Group.founded();
  defect.strike = ({ type }) => {
    if (type === "advance-tasks") throw new TypeError("this task has no deadline");
  };
  const task = {
    ...{ task_id: "task", circuit: "merkle", circuit_type: "merkle_proof", input: {}, input_bytes: 2 },
    ...{ blinding: "1", content_hash: "content", public_inputs: [], priority: 0, max_attempts: 1 },
  } as const;
  await group.apply({ type: "submit-task", task: { ...task, delay_ms: 1_000 } });
  await group.time.pass(30_000);
  expect(await metric(group.leader, "troika_entries_failed_total")).toBe(1);
  await group.time.pass(40_000);
  expect(await metric(group.leader, "troika_entries_failed_total")).toBe(2);
});

test("a stack overflow on one replica terminates that instance instead of skipping the entry", async () => {
  group = await Group.founded();
  const overflow = (): number => 1 + overflow();
  let times = 0;
  defect.strike = (command) => {
    if (isFaulty(command) && times++ === 0) overflow();
  };
  const before = instances();
  await group.time.outcome(group.propose(FAULTY).catch(() => undefined));
  await group.time.pass(3_000);
  expect(instances().filter((instance, nth) => instance !== before[nth])).toHaveLength(1);
  expect((await group.apply(EVENT)).outcome).toMatchObject({ seq: 2 });
  await expectEqualRecords();
  for (const name of NAMES) expect(await metric(name, "troika_entries_failed_total")).toBe(0);
});

describe("a replica does not skip", () => {
  const MEMBERS = { type: "stable", voters: ["a"], learners: [] } as const;

  function entry(index: number, command: object): LogEntry {
    return { type: "command", index, term: 1, time: index, command } as LogEntry;
  }

  function applyAll(store: Store, ...entries: readonly LogEntry[]): Applier {
    store.write({ entries, mustSync: true });
    const applier = new Applier(store, MEMBERS);
    const fail = (): never => {
      throw new Error("it was skipped");
    };
    applier.apply(entries, { onOutcome: () => {}, onApplied: () => {}, onSkipped: fail });
    return applier;
  }

  test("an entry with an unknown version, which requires an upgrade", () => {
    const store = new Store(storageOn(new Disk()));
    const later = entry(1, { ...EVENT, id: "1", v: 99 });
    expect(() => applyAll(store, later)).toThrow(UnknownCommand);
  });

  test("an entry when its own storage fails", () => {
    let broken = false;
    const storage = storageOn(new Disk(), () => {
      if (broken) throw new Error("disk I/O error");
    });
    const store = new Store(storage);
    defect.strike = () => {
      broken = true;
    };
    const event = entry(1, { ...EVENT, id: "1", v: 1 });
    const operation = { type: "put-operation", operation_id: "o", id: "2", v: 1 };
    expect(() => applyAll(store, event, entry(2, operation))).toThrow("disk I/O error");
  });
});

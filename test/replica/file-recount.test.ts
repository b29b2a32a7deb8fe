/**
 * Tests that the leader recounts its file tables before it deletes anything from the store that all hosts
 * share. The store here keeps only the names of its objects.
 */
import { afterEach, describe, expect, test } from "vitest";
import type { Engine } from "../../src/replica/engine.ts";
import { AUTOMATIC_RULES, RULES_VERSION } from "../../src/state-machine/rules.ts";
import { taskOf } from "../state-machine/machine.ts";
import { checkpoint, exportOf, observe, tamper } from "./damage.ts";
import { type Body, EVENT, Group, NAMES } from "./harness.ts";

const [SERVER] = NAMES;
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const LIMITS = { files: 1_000_000, bytes: 1e12 };

let group: Group;
let names: readonly string[];
let rules: number;
const objects = new Set<string>();
const engines = new Map<string, Engine>();
afterEach(() => group.release());

const logged = (text: string) => group.logs.filter((line) => line.includes(text));
const apply = (body: Body) => group.apply({ ...body, v: rules } as never);
const diskOf = (name: string) => group.platform.instance(name).disk;
const fileOf = (id: string) => ({ file_id: id, sha256: id.padStart(64, "0"), bytes: 10 });
const isStored = (id: string) => objects.has(`files/${id}/0.tag`);
const untilSwept = (id: string, withinMs = 5_000) =>
  group.time.until(`file ${id} is swept`, withinMs, () => !isStored(id));

const bucket = {
  list: async ({ prefix }: { readonly prefix: string }) => ({
    objects: [...objects].filter((key) => key.startsWith(prefix)).map((key) => ({ key })),
  }),
  async delete(keys: readonly string[]) {
    for (const key of keys) objects.delete(key);
  },
};

async function start(replicas: number, version = RULES_VERSION): Promise<void> {
  objects.clear();
  [names, rules] = [NAMES.slice(0, replicas), version];
  group = new Group({
    statesDiffer: true,
    variables: { REPLICAS: `${replicas}`, SLEEP_AFTER_MS: "500", FILES: bucket as never },
    started: (engine, { name }) => engines.set(name, engine),
  });
  for (const name of names) await observe(group, name, "leadership");
  await group.time.pass(5_000);
  if (replicas === 1) group.seen.leader = SERVER;
  if (version === RULES_VERSION) return;
  for (const name of names) {
    tamper(
      group,
      name,
      `UPDATE state SET body = json_set(body, '$.rules', ${version}) WHERE key = 'founding'`,
    );
    await group.fault(name, "reset");
    await group.time.pass(3_000);
  }
}

async function upload(id: string, holdMs = 24 * HOUR): Promise<void> {
  await apply({
    type: "open-file",
    file: { ...fileOf(id), part_bytes: 10 },
    hold_ms: holdMs,
    limits: LIMITS,
  });
  await apply({ type: "put-file-part", file_id: id, part: 0, tag: "tag" });
  await apply({ type: "check-file", file_id: id, revision: 1, result: "matches" });
  objects.add(`files/${id}/0.tag`);
}

function submit(taskId: string, fileId: string) {
  const task = taskOf({ task_id: taskId, content_hash: taskId, files: { input: fileOf(fileId) } });
  return apply({ type: "submit-task", task });
}

/** Runs `change`, and then restores the rows that one of the leader's tables had before it. */
async function loseWrite(table: string, change: () => Promise<unknown>): Promise<void> {
  await checkpoint(group, names);
  diskOf(group.leader).exec(`CREATE TABLE saved AS SELECT * FROM ${table}`, []);
  await change();
  await checkpoint(group, names);
  tamper(group, group.leader, `INSERT OR REPLACE INTO ${table} SELECT * FROM saved`);
}

/** Makes the leader forget that a second task uses file "a", and then deletes the first task. */
async function loseReference(): Promise<void> {
  await upload("a");
  await submit("first", "a");
  await loseWrite("files_0", () => submit("second", "a"));
  await apply({ type: "cancel-task", task_id: "first" });
  await apply({ type: "delete-task", task_id: "first" });
}

describe("a leader whose disk has lost a write", () => {
  test("keeps a file that a task still needs, and sweeps again after its repair", async () => {
    await start(3);
    await loseReference();
    await group.time.pass(10_000);
    expect(isStored("a")).toBe(true);
    expect(logged("storage: damaged")).toEqual([expect.stringContaining("wrong total for table files_0")]);
    expect(logged("state: replaced")).toHaveLength(1);

    await upload("b", 1_000);
    await untilSwept("b", 11 * MINUTE);
    expect(isStored("a")).toBe(true);
  });

  test("doesn't rely on a recount that is more than ten minutes old", async () => {
    await start(1);
    await upload("b", 1_000);
    await untilSwept("b");
    await group.time.pass(10 * MINUTE);
    await loseReference();
    await group.time.pass(10_000);
    expect(isStored("a")).toBe(true);
  });

  test("doesn't rely on a recent recount once an export has found the damage", async () => {
    await start(1);
    await upload("b", 1_000);
    await untilSwept("b");
    await upload("a");
    await submit("first", "a");
    await loseWrite("files_0", () => submit("second", "a"));
    expect(await exportOf(group, SERVER)).toContain("wrong total for table files_0");
    await apply({ type: "cancel-task", task_id: "first" });
    await apply({ type: "delete-task", task_id: "first" });
    await group.time.pass(10_000);
    expect(isStored("a")).toBe(true);
  });

  test.each([
    ["files", loseReference],
    [
      "file_dues",
      async () => {
        await upload("a", 5_000);
        await loseWrite("file_dues_0", () => submit("first", "a"));
        // Another upload makes the leader read the table again.
        await upload("b");
      },
    ],
  ])("keeps running as a single server, and pauses its sweep: %s", async (table, damage) => {
    await start(1);
    await damage();
    await group.time.pass(10_000);
    const reason = expect.stringContaining(`wrong total for table ${table}_0`);
    expect(await observe(group, SERVER)).toMatchObject({ status: "degraded", reason });

    // Let the purge of the deleted task pass.
    await group.time.pass(HOUR);
    const { index } = await apply(EVENT);
    const invocations = group.platform.invocations.length;
    await group.time.pass(HOUR);
    // The alarm repeats the recount every ten minutes.
    expect(group.platform.invocations.length - invocations).toBeLessThanOrEqual(7);
    expect(await apply(EVENT)).toMatchObject({ index: index + 1 });
    expect(isStored("a")).toBe(true);
  });

  test("falls asleep even if a damaged key has prevented the first count", async () => {
    await start(1);
    await upload("a", 20_000);
    await upload("b");
    await checkpoint(group, names);
    const { store } = engines.get(SERVER) as Engine;
    const stored = store.state("checkpoint");
    const { files: _, ...totals } = stored?.totals ?? {};
    if (stored !== undefined) store.setState("checkpoint", { ...stored, totals });
    tamper(group, SERVER, "UPDATE files_0 SET head_checksum = 0 WHERE place = 'b'");
    group.platform.instance(SERVER).destroy();
    await observe(group, SERVER);
    await group.time.pass(MINUTE);
    expect(logged("storage: damaged")).toHaveLength(1);
    expect(engines.get(SERVER)?.quiescence.quiesced).toBe(true);
    expect(logged("raft: woken").length).toBeLessThan(5);
    expect(isStored("a")).toBe(true);
  });
});

describe("a healthy cluster sweeps its files, and then falls asleep", () => {
  async function expectIdleAndHealthy(): Promise<void> {
    await group.time.pass(5_000);
    expect(engines.get(group.leader)?.quiescence.quiesced).toBe(true);
    expect(logged("damaged")).toEqual([]);
  }

  test.each([
    ["before it is finalized", AUTOMATIC_RULES],
    ["after it is finalized", RULES_VERSION],
  ])("%s", async (_, version) => {
    await start(3, version);
    await upload("a", HOUR);
    await expectIdleAndHealthy();
    await untilSwept("a", HOUR);
    await expectIdleAndHealthy();
    expect(engines.get(group.leader)?.stateMachine.rules).toBe(version);
  });

  test("if its recount takes many steps, between which the files change", async () => {
    await start(3);
    await upload("a");
    await checkpoint(group, names);
    // Write large records directly, so that a recount takes more steps than one event could perform.
    for (const name of names) {
      const { store } = engines.get(name) as Engine;
      const file = store.records.get("files", "a");
      if (file === undefined) throw new Error("the file is missing");
      for (let at = 0; at < 150; at++)
        store.records.put("files", `large-${at}`, { ...file, parts: ["x".repeat(530_000)] });
    }
    await upload("b");
    await checkpoint(group, names);

    await apply({ type: "delete-file", file_id: "a" });
    await group.time.pass(1_000);
    await apply({ type: "delete-file", file_id: "b" });
    await upload("z");
    await checkpoint(group, names);
    expect(isStored("a")).toBe(true);
    await untilSwept("a");
    await untilSwept("b");
    await expectIdleAndHealthy();
  });
});

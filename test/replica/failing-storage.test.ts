/** Tests a replica whose storage fails to write large checkpoints, or any checkpoint at all. */
import { afterEach, expect, test } from "vitest";
import { differences, recordsOf } from "../support/records.ts";
import { EVENT, Group, NAMES } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

const diskOf = (name: string) => group.platform.instance(name).disk;
const logged = (text: string) => group.logs.filter((line) => line.includes(text));

/**
 * Makes a replica's transactions fail once they insert more than `rows` values into the events table. Returns
 * a function that removes the limit.
 */
function limit(name: string, rows: number): () => void {
  const disk = diskOf(name);
  const { exec, transaction } = disk;
  let written = 0;
  disk.transaction = (work) => {
    written = 0;
    return transaction.call(disk, work) as ReturnType<typeof work>;
  };
  disk.exec = (query, bindings) => {
    if (/^INSERT.* INTO events_/.test(query)) {
      written += bindings.length;
      if (written > rows) throw new Error("out of memory: SQLITE_NOMEM");
    }
    return exec.call(disk, query, bindings);
  };
  return () => Object.assign(disk, { exec, transaction });
}

async function applyMany(count: number): Promise<void> {
  const responses = Array.from({ length: count }, () => group.propose(EVENT));
  for (const { type } of await group.time.outcome(Promise.all(responses))) expect(type).toBe("applied");
}

async function checkpoint(name: string): Promise<number> {
  const response = group.call<{ result: { checkpoint_index: number } }>(name, "/checkpoint", {});
  return (await group.time.outcome(response)).result.checkpoint_index;
}

async function expectEqualRecords(): Promise<void> {
  await group.time.pass(2_000);
  const taken = [];
  for (const name of NAMES) taken.push(await checkpoint(name));
  expect(new Set(taken).size, String(taken)).toBe(1);
  const [first, ...others] = NAMES.map((name) => recordsOf((query) => diskOf(name).exec(query, []).rows));
  if (first === undefined) throw new Error("a group has three replicas");
  for (const other of others) expect(differences(first, other)).toEqual([]);
}

test.each(["leader", "follower"])(
  "a checkpoint that is too large for the %s's storage is written in parts",
  async (role) => {
    group = await Group.founded();
    const name = role === "leader" ? group.leader : group.followers[0];
    const instance = group.platform.instance(name);
    limit(name, 60);
    await applyMany(200);
    await group.time.pass(500);
    const index = await checkpoint(name);
    expect(index).toBeGreaterThan(200);
    expect(logged("checkpoint: failed").length).toBeGreaterThan(0);
    expect(group.platform.instance(name)).toBe(instance);
    await applyMany(10);
    await expectEqualRecords();
  },
);

test("a replica reports itself unhealthy after three storage failures, and recovers once its storage works again", async () => {
  group = await Group.founded();
  const { time, platform } = group;
  const [name] = group.followers;
  await applyMany(10);
  await time.pass(500);
  const lift = limit(name, 0);
  for (let failures = 1; failures <= 3; failures++) {
    const instance = platform.instance(name);
    await time.until("it applies the log", 10_000, () => logged("replica: started").length >= failures + 2);
    void group.call(name, "/checkpoint", {}).catch(() => {});
    await time.until("the instance ends", 10_000, () => instance.destroyed);
    await time.pass(1_000);
  }
  const instance = platform.instance(name);
  await time.pass(20_000);
  expect(platform.instance(name)).toBe(instance);
  expect(instance.destroyed).toBe(false);
  const { result } = await time.outcome(group.call<{ result: object }>(name, "/observe", { what: "health" }));
  expect(result).toMatchObject({ status: "unhealthy", reason: expect.stringContaining("SQLITE_NOMEM") });
  expect(await time.outcome(group.read(name))).toMatchObject({ type: "unavailable", code: "replica-failed" });
  const { result: leadership } = await time.outcome(
    group.call<{ result: object }>(name, "/observe", { what: "leadership" }),
  );
  expect(leadership).toMatchObject({ ready: false });
  await applyMany(10);
  lift();
  await time.pass(60_000);
  await applyMany(10);
  await expectEqualRecords();
});

/** Tests that calls to R2 and the Queue that hang leave the leader enough connections for its peers. */
import { afterEach, expect, test } from "vitest";
import { taskOf } from "../state-machine/machine.ts";
import { EVENT, Group } from "./harness.ts";

const MINUTE = 60_000;
const FILE_IDS = ["a", "b", "c", "d"];

let group: Group;
afterEach(() => group.release());

test("a leader whose R2 and Queue calls never end keeps its term, and later restarts to get rid of them", async () => {
  let hangs = true;
  const done = new Set<string>();
  const respond = <Value>(what: string, value?: Value) =>
    new Promise((resolve) => {
      if (hangs) return;
      done.add(what);
      resolve(value);
    });
  const FILES = {
    list: ({ prefix }: { readonly prefix: string }) => respond(prefix, { objects: [] }),
    delete: async () => {},
  };
  const FINISHED = { sendBatch: () => respond("message") };
  group = await Group.founded({
    production: true,
    variables: { FILES, FINISHED, PROFILE: "cloudflare", SLEEP_AFTER_MS: "0" } as never,
  });
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "one" }) });
  await group.apply({ type: "cancel-task", task_id: "one" });
  for (const id of FILE_IDS) {
    await group.apply({
      type: "open-file",
      file: { file_id: id, sha256: id.repeat(64), bytes: 10, part_bytes: 10 },
      hold_ms: MINUTE,
      limits: { files: 10, bytes: 100 },
    } as never);
    await group.apply({ type: "delete-file", file_id: id });
  }

  const { term, leader } = group.seen;
  for (let minute = 0; minute < 8; minute++) {
    await group.time.pass(MINUTE);
    expect(group.platform.instance(group.leader).connections.open).toBeLessThanOrEqual(5);
    await group.apply(EVENT);
  }
  expect(group.seen).toMatchObject({ term, leader });
  expect(group.platform.instance(group.leader).connections.open).toBeGreaterThanOrEqual(3);

  hangs = false;
  await group.time.until("the backlog is cleared", 5 * MINUTE, () => done.size === FILE_IDS.length + 1);
});

test("one lost response from the Queue costs one retry, and never a restart", async () => {
  let sends = 0;
  const FINISHED = { sendBatch: () => (sends++ === 0 ? new Promise(() => {}) : Promise.resolve()) };
  group = await Group.founded({
    production: true,
    variables: { FINISHED, PROFILE: "cloudflare", SLEEP_AFTER_MS: "0" } as never,
  });
  async function finish(id: string): Promise<void> {
    await group.apply({ type: "submit-task", task: taskOf({ task_id: id }) });
    await group.apply({ type: "cancel-task", task_id: id });
    await group.time.pass(1.5 * MINUTE);
  }
  const { term, leader } = group.seen;
  await finish("one");
  expect(sends).toBe(2);

  await group.time.pass(10 * MINUTE);
  await finish("two");
  expect(sends).toBe(3);
  expect(group.seen).toMatchObject({ term, leader });
});

/**
 * Interleaves the orders, erasures, messages and sweeps of `examples/worker` at every call to D1 or the cluster.
 * Messages get lost or repeated, calls fail before or after they take effect, and a real backup is restored.
 * Set `SEED` for a different history.
 */
import { applyD1Migrations, createScheduledController, type D1Migration } from "cloudflare:test";
import { env as bindings } from "cloudflare:workers";
import { createClient } from "troika/client";
import { expect, test, vi } from "vitest";
import type { Check, Env } from "../env.ts";
import worker from "../index.ts";
import { Scheduler } from "./scheduler.ts";

const STEPS_PER_PHASE = 250;
const JOBS_MAX = 6;
const USERS = ["ann", "bob", "eve", "joe"];

const given = bindings as Env & {
  readonly MIGRATIONS: D1Migration[];
  readonly SEED: number;
  readonly CONTROL_URL: string;
  readonly OPERATOR_TOKEN: string;
};
const { DB, CIRCUIT } = given;
const scheduler = new Scheduler(given.SEED);
const chance = (percent: number): boolean => scheduler.below(100) < percent;
const rows = async (query: string) => (await DB.prepare(query).all<Record<string, string>>()).results;
const erasedTags = async () => (await rows("SELECT tag FROM users WHERE id IS NULL")).map(({ tag }) => tag);

let clusterUrl = "";
let hasFaults = true;
const queue: Check[] = [];
/** The status with which each order must end, by its ID. */
const expected = new Map<string, string>();
/** Submissions that began after their user was erased. */
const leaks: string[] = [];

const operator = () => createClient({ url: clusterUrl, token: given.OPERATOR_TOKEN });

async function control(path: string): Promise<void> {
  const response = await fetch(`${given.CONTROL_URL}${path}`);
  clusterUrl = await response.text();
  expect(response.status, clusterUrl).toBe(200);
}

const afterPause = <Value>(call: () => Promise<Value>): Promise<Value> => scheduler.pause().then(call);

function pausing(real: D1PreparedStatement): object {
  return {
    real,
    bind: (...values: unknown[]) => pausing(real.bind(...values)),
    first: () => afterPause(() => real.first()),
    all: () => afterPause(() => real.all()),
    run: () => afterPause(() => real.run()),
  };
}

async function callCluster(url: string, { method, headers, body }: RequestInit): Promise<Response> {
  const { pathname, search } = new URL(url);
  if (String(body).includes("envelope"))
    leaks.push(...(await erasedTags()).filter((tag) => String(body).includes(tag)));
  await scheduler.pause();
  if (hasFaults && chance(5)) throw new Error("Network connection lost.");
  // We drop the client's timeout, because a job may be paused for long.
  const response = await fetch(`${clusterUrl}${pathname}${search}`, { method, headers, body });
  const copy = new Response(response.status === 204 ? null : await response.arrayBuffer(), response);
  if (hasFaults && chance(5)) throw new Error("Network connection lost.");
  return copy;
}

function environment(): Env {
  const isLockedOut = hasFaults && chance(5);
  return {
    ...given,
    ...(isLockedOut && { TROIKA_TOKEN: chance(50) ? "wrong" : "line\nbreak" }),
    TROIKA: { fetch: callCluster },
    CHECKS: {
      send: async (body: Check) => queue.push(body),
      sendBatch: async (batch: { body: Check }[]) => queue.push(...batch.map(({ body }) => body)),
    },
    DB: {
      prepare: (query: string) => pausing(DB.prepare(query)),
      batch: (batch: { real: D1PreparedStatement }[]) =>
        afterPause(() => DB.batch(batch.map(({ real }) => real))),
    },
  } as unknown as Env;
}

function request(method: string, path: string, body?: string): void {
  const sent = () => new Request(`https://orders${path}`, { method, body });
  scheduler.start(() => worker.fetch(sent(), environment()));
}

function order(): void {
  const a = 1_000_003 + expected.size;
  const n = chance(80) ? `${a * 7}` : chance(50) ? `${a * 7 + 1}` : `${a}`.repeat(12);
  const id = `order-${expected.size}`;
  expected.set(id, n === `${a * 7}` ? "completed" : "failed");
  const path = `/users/${USERS[scheduler.below(USERS.length)]}/orders/${id}`;
  for (let times = chance(20) ? 2 : 1; times > 0; times--)
    request("PUT", path, JSON.stringify({ n, a, b: 7 }));
}

function deliver(): void {
  const body = scheduler.take(queue);
  if (body === undefined || (hasFaults && chance(15))) return;
  if (hasFaults && chance(15)) queue.push(body);
  const message = { id: "message", body, ack() {}, retry: () => queue.push(body) };
  scheduler.start(() =>
    worker.queue({ messages: [message] } as unknown as MessageBatch<Check>, environment()),
  );
}

const sweep = (): void => scheduler.start(() => worker.scheduled(createScheduledController(), environment()));
const erase = (user = USERS[scheduler.below(USERS.length)]): void => request("DELETE", `/users/${user}`);

/** Lets the pool finish all open tasks. The circuit is paused otherwise, so that timing doesn't matter. */
async function prove(): Promise<void> {
  const { circuits, tasks } = operator();
  await circuits.resume(CIRCUIT);
  for (const { task_id } of await Array.fromAsync(
    tasks.listAll({ status: "pending,assigned,in_progress" }),
  )) {
    await tasks.wait(task_id, { timeout_ms: 120_000 });
    queue.push({ task_id });
  }
  await circuits.pause(CIRCUIT);
}

async function interleave(): Promise<void> {
  for (let step = 0; step < STEPS_PER_PHASE; step++) {
    const roll = scheduler.jobs >= JOBS_MAX ? 100 : scheduler.below(100);
    if (roll < 8) order();
    else if (roll < 10) erase();
    else if (roll < 12) sweep();
    else if (roll < 14) await prove();
    else if (roll < 44) deliver();
    else await scheduler.step();
  }
}

async function deliverAll(): Promise<void> {
  await scheduler.drain();
  while (queue.length > 0) {
    deliver();
    await scheduler.drain();
  }
}

async function exported(): Promise<string> {
  return (await Array.fromAsync(operator().cluster.export())).join("\n");
}

test(`each order ends once, and nothing of an erased user remains (seed ${given.SEED})`, async () => {
  vi.spyOn(console, "error").mockImplementation(() => {});
  await applyD1Migrations(DB, given.MIGRATIONS);
  await DB.exec(`CREATE TABLE endings (number INTEGER)
    CREATE TRIGGER ending AFTER UPDATE OF status ON orders BEGIN INSERT INTO endings VALUES (NEW.number); END`);
  await control("/");
  await operator().circuits.pause(CIRCUIT);

  await interleave();
  // Whatever the seed, the backup has a proof and an input of a user who is erased before the restore.
  hasFaults = false;
  for (const [id, a] of Object.entries({ proved: 2, open: 3 })) {
    await prove();
    request("PUT", `/users/revived/orders/${id}`, JSON.stringify({ n: a, a, b: 1 }));
    await deliverAll();
  }
  const [{ tag: revived = "" } = {}] = await rows("SELECT tag FROM users WHERE id = 'revived'");
  await control("/backup");
  erase("revived");
  await scheduler.drain();
  expect(await exported()).not.toContain(revived);
  hasFaults = true;
  await interleave();
  await control("/restore");
  expect(await exported()).toContain(revived);
  await interleave();

  hasFaults = false;
  await scheduler.drain();
  queue.length = 0;
  sweep();
  await deliverAll();
  const erased = await erasedTags();
  const stored = JSON.stringify(await rows("SELECT * FROM orders")) + (await exported());
  expect(erased.filter((tag) => stored.includes(tag))).toEqual([]);
  expect(leaks).toEqual([]);

  await prove();
  await deliverAll();
  const orders = await rows("SELECT id, status, request FROM orders");
  expect(orders).toEqual(orders.map(({ id = "" }) => ({ id, status: expected.get(id), request: null })));
  expect(orders.filter(({ status }) => status === "completed")).not.toEqual([]);
  expect(await rows("SELECT number FROM endings GROUP BY number HAVING count(*) > 1")).toEqual([]);
});

const ROTATE = "--rotate/--overlap/0/--circuits";

test.for([
  ["limited", `limited/${ROTATE}/factors-v2,factors.v1,factors`],
  ["renamed", "other/submitter"],
] as const)("a %s token that can't see a user's task never reports it as erased", async ([name, change]) => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => {});
  await applyD1Migrations(DB, given.MIGRATIONS);
  await control("/");
  hasFaults = false;
  let token = "";
  async function useToken(args: string): Promise<void> {
    const response = await fetch(`${given.CONTROL_URL}/token/${args}`);
    token = await response.text();
    expect(response.status, token).toBe(200);
  }
  async function run(job: (env: Env) => Promise<unknown>): Promise<void> {
    scheduler.start(() => job({ ...environment(), TROIKA_TOKEN: token }));
    await scheduler.drain();
  }
  async function send(method: string, path: string, changes?: Partial<Env>): Promise<number> {
    const body = method === "PUT" ? '{"n": 6, "a": 2, "b": 3}' : undefined;
    let status = 0;
    await run(async (env) => {
      const sent = new Request(`https://orders/users/${name}${path}`, { method, body });
      ({ status } = await worker.fetch(sent, { ...env, ...changes }));
    });
    return status;
  }
  /** Delivers a message, and returns whether the consumer acknowledged it. */
  async function handles(body: Check | undefined): Promise<boolean> {
    const ack = vi.fn();
    const batch = { messages: [{ id: "message", body, ack, retry() {} }] } as unknown as MessageBatch<Check>;
    await run((env) => worker.queue(batch, env));
    return ack.mock.calls.length > 0;
  }

  await useToken(`${name}/submitter`);
  expect([await send("PUT", "/orders/1"), await handles(queue.pop())]).toEqual([201, true]);
  const [{ tag = "" } = {}] = await rows(`SELECT tag FROM users WHERE id = '${name}'`);

  await useToken(change);
  expect([await send("DELETE", ""), await send("DELETE", "")]).toEqual([503, 503]);
  expect(logged).toHaveBeenLastCalledWith(expect.stringContaining(`named ${name} that covers ${CIRCUIT}`));
  const TROIKA = { fetch: () => Promise.reject(new Error("Network connection lost.")) } as unknown as Fetcher;
  expect([await send("DELETE", "", { TROIKA }), await handles({ erased_tag: tag })]).toEqual([202, false]);
  expect(await exported()).toContain(tag);

  await useToken(`${name}/${ROTATE}/other,factors-*`);
  expect(await handles({ erased_tag: tag })).toBe(true);
  expect(await exported()).not.toContain(tag);
});

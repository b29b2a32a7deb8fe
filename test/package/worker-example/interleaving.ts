/**
 * Interleaves the orders, erasures, messages and crons of `examples/worker`. Messages get lost, repeated and
 * reordered, a proving machine breaks, and a real backup is restored. Set `SEED` for a different history.
 */
import { applyD1Migrations, createScheduledController } from "cloudflare:test";
import type { FinishedMessage } from "troika/client";
import { beforeAll, expect, test, vi } from "vitest";
import type { Env } from "../env.ts";
import worker from "../index.ts";
import {
  chance,
  control,
  environment,
  erasedTags,
  exported,
  finishTasks,
  given,
  leaks,
  operator,
  rows,
  scheduler,
  world,
} from "./world.ts";

const STEPS_PER_PHASE = 400;
const JOBS_MAX = 6;
const USERS = ["user-ann", "user-bob", "user-eve", "user-joe"];
const DOWN = { fetch: () => Promise.reject(new Error("Network connection lost.")) } as unknown as Fetcher;

interface Placed {
  readonly user: string;
  readonly id: string;
  readonly input: { readonly n: string; readonly a: string; readonly b: string };
}

const placed: Placed[] = [];
const queue: FinishedMessage[] = [];
const logged: string[] = [];
let isBroken = false;

const isTrue = ({ input: { n, a, b } }: Placed): boolean => BigInt(n) === BigInt(a) * BigInt(b);
const anyOf = <Item>(items: readonly Item[]): Item | undefined => items[scheduler.below(items.length)];

/** Starts a request. The returned object receives its response. */
function request(user: string, method: string, path: string, body?: object, changes?: Partial<Env>) {
  const answer: { code?: number; status?: string; calldata?: string[][] } = {};
  scheduler.start(async () => {
    const init = { method, body: JSON.stringify(body), headers: { "x-user": user } };
    const sent = new Request(`https://orders${path}`, init) as Parameters<typeof worker.fetch>[0];
    const response = await worker.fetch(sent, { ...environment(), ...changes });
    Object.assign(
      answer,
      { code: response.status },
      response.ok && method !== "DELETE" && (await response.json()),
    );
  });
  return answer;
}

const put = ({ user, id, input }: Placed, changes?: Partial<Env>) =>
  request(user, "PUT", `/me/orders/${id}`, input, changes);
const get = ({ user, id }: Placed, changes?: Partial<Env>) =>
  request(user, "GET", `/me/orders/${id}`, undefined, changes);
const erase = (user: string, changes?: Partial<Env>) => request(user, "DELETE", "/me", undefined, changes);

/** Runs all jobs to their end, and returns the response. */
async function done<Answer>(answer: Answer): Promise<Answer> {
  await scheduler.drain();
  return answer;
}

function newOrder(user: string, error = 0): Placed {
  const a = 1_000_003 + placed.length;
  const order = { user, id: `order-${placed.length}`, input: { n: `${a * 7 + error}`, a: `${a}`, b: "7" } };
  placed.push(order);
  return order;
}

/** Places an order without any fault. */
async function opened(user: string): Promise<Placed> {
  const order = newOrder(user);
  expect(await done(put(order))).toEqual({ code: 200, status: "open" });
  return order;
}

function deliver(): void {
  const body = scheduler.take(queue);
  if (body === undefined || (world.has_faults && chance(15))) return;
  if (world.has_faults && chance(15)) queue.push(body);
  const batch = { messages: [{ body }] } as unknown as MessageBatch<FinishedMessage>;
  scheduler.start(() => worker.queue(batch, environment()).catch(() => queue.push(body)));
}

function cron(changes?: Partial<Env>): void {
  scheduler.start(() =>
    worker.scheduled(createScheduledController(), { ...environment(), ...changes }).catch(console.error),
  );
}

async function finish(): Promise<void> {
  queue.push(...((await finishTasks(isBroken)) as FinishedMessage[]));
}

async function deliverAll(): Promise<void> {
  await scheduler.drain();
  while (queue.length > 0) await done(deliver());
}

async function setBroken(broken: boolean): Promise<void> {
  isBroken = broken;
  await control(broken ? "/stop-pool" : "/start-pool");
}

/** Runs random steps with faults, and then lets the jobs end without any. */
async function interleave(): Promise<void> {
  world.has_faults = true;
  for (let step = 0; step < STEPS_PER_PHASE; step++) {
    const roll = scheduler.jobs >= JOBS_MAX ? 100 : scheduler.below(100);
    const [user = "", recent] = [
      anyOf(USERS),
      anyOf(placed.slice(-4).filter((one) => USERS.includes(one.user))),
    ];
    if (roll < 10) put(newOrder(user, chance(80) ? 0 : 1));
    else if (roll < 16 && recent) put(recent);
    else if (roll < 19 && recent) get(recent);
    else if (roll < 22) erase(user);
    else if (roll < 24) cron();
    else if (roll < 27) await finish();
    else if (roll < 45) deliver();
    else await scheduler.step();
  }
  world.has_faults = false;
  await scheduler.drain();
}

const statusOf = async ({ id }: Placed) =>
  (await rows(`SELECT status FROM orders WHERE id = '${id}'`))[0]?.status;
const taskOf = async ({ id }: Placed) =>
  (await rows(`SELECT task_id FROM orders WHERE id = '${id}'`))[0]?.task_id ?? "";

async function expectErased(): Promise<void> {
  const stored = JSON.stringify(await rows("SELECT * FROM orders")) + (await exported());
  expect((await erasedTags()).filter((tag) => stored.includes(tag))).toEqual([]);
  expect(await rows("SELECT id FROM users WHERE erased_at NOT NULL AND id NOT NULL")).toEqual([]);
}

beforeAll(async () => {
  for (const level of ["log", "warn", "error"] as const)
    vi.spyOn(console, level).mockImplementation((...parts) => logged.push(parts.join(" ")));
  await applyD1Migrations(given.DB, given.MIGRATIONS);
  await given.DB.exec(`CREATE TABLE endings (tag TEXT, id TEXT)
    CREATE TRIGGER ending AFTER UPDATE OF status ON orders WHEN NEW.status IN ('completed', 'failed') BEGIN INSERT INTO endings VALUES (NEW.tag, NEW.id); END`);
  await setBroken(false);
  for (const name of ["factors-v1", "factors-v2"]) await operator().circuits.pause(name);
});

/** The backup has a proof and an input of a user who is then erased, and lacks a later order's task. */
async function restoreBackup(): Promise<void> {
  await opened("user-revived");
  await finish();
  await opened("user-revived");
  const [{ tag = "" } = {}] = await rows("SELECT tag FROM users WHERE id = 'user-revived'");
  await opened("user-unannounced");
  await control("/backup");
  for (const user of ["user-revived", "user-unannounced"])
    expect(await done(erase(user))).toEqual({ code: 204 });
  expect(await exported()).not.toContain(tag);
  await interleave();
  const late = await opened("user-late");
  await done(cron());
  // The erasures were long ago, so the cron no longer repeats them.
  await rows("UPDATE users SET erase_until = NULL");

  await control("/stop-pool");
  await control("/restore");
  expect(await exported()).toContain(tag);
  expect(await done(get(late))).toEqual({ code: 200, status: "lost" });
  // The manual's command makes up for announcements that the consumer handled before the binding was switched.
  const announced = (await operator().tasks.list({ tag, status: "completed" })).items as FinishedMessage[];
  await rows(`UPDATE users SET erase_until = datetime() WHERE erased_at NOT NULL AND tag != '${tag}'`);
  await done(cron());
  // An announcement that comes later is enough.
  queue.splice(0, queue.length, ...announced);
  await deliverAll();
  await expectErased();
  await control("/start-pool");
}

/** Tasks fail, and the cron retries them until the repair, a day has passed, or their circuit is retired. */
async function breakMachine(): Promise<void> {
  await setBroken(true);
  await interleave();
  const [patient, overdue, cancelled] = [
    await opened("user-a"),
    await opened("user-b"),
    await opened("user-c"),
  ];
  await finish();
  await deliverAll();
  const { tasks, circuits } = operator();
  expect([await statusOf(patient), (await tasks.get(await taskOf(patient))).status]).toEqual([
    "open",
    "failed",
  ]);
  await done(cron());
  await finish();
  await rows(`UPDATE orders SET retry_until = datetime(retry_until, '-1 day') WHERE id = '${overdue.id}'`);

  // An operator cancels a task after the cron has seen that it failed.
  const [taskId, { TROIKA }] = [await taskOf(cancelled), environment()];
  async function cancelFirst(url: string, init: RequestInit): Promise<Response> {
    if (String(init.body).includes(`"task_id":"${taskId}"`))
      await tasks.retry(taskId).then(() => tasks.cancel(taskId));
    return TROIKA.fetch(url, init);
  }
  await done(cron({ TROIKA: { fetch: cancelFirst } as Fetcher }));
  expect(await statusOf(cancelled)).toBe("open");
  expect(await done(get(cancelled))).toEqual({ code: 200, status: "failed", error_code: "cancelled" });
  await done(erase("user-c"));
  expect([await statusOf(patient), await statusOf(overdue)]).toEqual(["open", "lost"]);

  await setBroken(false);
  await finish();
  await done(cron());
  expect(await statusOf(patient)).toBe("completed");

  await setBroken(true);
  const outdated = await opened("user-d");
  await finish();
  await circuits.retire(world.circuit);
  await done(cron());
  expect([await statusOf(outdated), (await done(put(newOrder("user-d")))).code]).toEqual(["lost", 503]);
  world.circuit = "factors-v2";
  await setBroken(false);
}

test(`each order ends once, and nothing of an erased user remains (seed ${given.SEED})`, async () => {
  await interleave();
  await restoreBackup();
  await interleave();
  await breakMachine();
  await interleave();

  // The cron completes the erasures, and only the callers of lost orders send them again.
  queue.length = 0;
  await done(cron());
  await expectErased();
  const kept = [];
  for (const order of placed) if ((await statusOf(order)) !== undefined) kept.push(order);
  for (const order of kept)
    if ((await statusOf(order)) === "lost") expect((await done(put(order))).code).toBe(200);
  await finish();
  await done(cron());

  expect(kept.filter(isTrue).length).toBeGreaterThan(4);
  for (const order of kept) {
    const booked = await done(get(order, { TROIKA: DOWN }));
    const expected = isTrue(order) ? ["completed", [order.input.n]] : ["failed", undefined];
    expect([booked.status, booked.calldata?.at(-1)], order.id).toEqual(expected);
    expect(await done(put(order))).toEqual(booked);
    expect((await done(put({ ...order, input: { n: "6", a: "2", b: "3" } }))).code).toBe(409);
    expect((await done(get(order, { TROIKA_LOCAL_URL: undefined }))).code).toBe(401);
  }
  expect((await done(put(newOrder("user-a"), { TROIKA: DOWN }))).code).toBe(503);
  expect(await rows("SELECT id FROM endings GROUP BY tag, id HAVING count(*) > 1")).toEqual([]);
  expect(leaks, "submitted after an erasure").toEqual([]);
  expect(logged).not.toEqual([]);
  expect(logged.filter((line) => line.includes("user-"))).toEqual([]);
  expect(await exported()).not.toContain("user-");
});

test("a token that can't see all of a user's tasks never reports the user as erased", async () => {
  const rotate = (circuits: string) => control(`/token/app/--rotate/--overlap/0/--circuits/${circuits}`);
  const order = newOrder("user-limited");
  await done(put(order, { TROIKA_TOKEN: await control("/token/app/submitter"), CIRCUIT: "factors-v2" }));
  const [{ tag = "" } = {}] = await rows("SELECT tag FROM users WHERE id = 'user-limited'");

  const narrow = { TROIKA_TOKEN: await rotate("factors-v3") };
  expect([await done(erase(order.user, narrow)), await done(erase(order.user, narrow))]).toEqual([
    { code: 503 },
    { code: 503 },
  ]);
  expect(logged.at(-1)).toContain("remain in other circuits");
  expect(await exported()).toContain(tag);

  await done(cron({ TROIKA_TOKEN: await rotate("factors-*") }));
  await expectErased();
});

/**
 * Runs the application inside workerd, with its D1 database, against a real cluster and pool. That cluster is in
 * another process and can't reach the Queue, so the tests deliver its messages themselves.
 */
import {
  applyD1Migrations,
  createMessageBatch,
  createScheduledController,
  type D1Migration,
} from "cloudflare:test";
import { env as bindings } from "cloudflare:workers";
import type { FinishedMessage } from "troika/client";
import { beforeAll, beforeEach, expect, test } from "vitest";
import { column, type Env, sql, troika } from "../env.ts";
import worker from "../index.ts";
import { OTHER_VALID, PUBLIC_INPUTS, SECRET, UNTRUE, VALID } from "./circuit.mts";

interface Order {
  readonly status: string;
  readonly proof: object;
  readonly public_inputs: string[];
  readonly calldata: unknown[];
}

const env = bindings as unknown as Env & { readonly MIGRATIONS: D1Migration[] };
const { tasks, circuits } = troika(env);

const through = (fetch: (url: string, init: RequestInit) => Promise<Response>): Env => ({
  ...env,
  TROIKA: { fetch } as Fetcher,
});
const outage = through(() => Promise.reject(new Error("Network connection lost.")));

/** Returns bindings with which `act` runs while the first matching call is on its way to the cluster. */
function during(method: string, act: () => Promise<unknown>): Env {
  let acted: Promise<unknown> | undefined;
  return through(async (url, init) => {
    if (init.method === method) acted ??= act();
    await acted;
    return env.TROIKA.fetch(url, init);
  });
}

/** Sends a request as this user. Once you have your own authentication, add its credentials here. */
function send(
  user: string,
  method: string,
  path: string,
  body?: BodyInit,
  given: Env = env,
): Promise<Response> {
  const request = new Request(`http://localhost${path}`, { method, body, headers: { "x-user": user } });
  return worker.fetch(request as Parameters<typeof worker.fetch>[0], given);
}

const put = (user: string, input: unknown = VALID, given?: Env) =>
  send(user, "PUT", "/me/orders/1", JSON.stringify(input), given);
const get = (user: string, given?: Env) => send(user, "GET", "/me/orders/1", undefined, given);
const read = async (user: string) => (await get(user)).json<Order>();
const erase = (user: string, given?: Env) => send(user, "DELETE", "/me", undefined, given);
const cron = (given: Env = env) => worker.scheduled(createScheduledController(), given);
const allTasks = async () => (await tasks.list()).items;

/** Reads an order's row directly, because a GET would book it. */
async function stored(user: string, name: "status" | "task_id"): Promise<string> {
  return (await column(env, `SELECT ${name} FROM orders JOIN users USING (tag) WHERE users.id = ?`, user))[0];
}

/** Runs a statement on each table, starting with the newest, because it may refer to older ones. */
async function onAllTables(statement: string): Promise<D1Result[]> {
  const own = "type = 'table' AND name NOT GLOB '_cf_*' AND name NOT IN ('d1_migrations', 'sqlite_sequence')";
  const names = await column(env, `SELECT name FROM sqlite_master WHERE ${own} ORDER BY rowid DESC`);
  return env.DB.batch(names.map((name) => sql(env, `${statement} ${name}`)));
}

async function database(): Promise<string> {
  return JSON.stringify((await onAllTables("SELECT * FROM")).map(({ results }) => results));
}

/** Waits for these users' tasks, and delivers their messages in one batch. */
async function deliver(...users: readonly string[]): Promise<void> {
  const messages = [];
  for (const user of users) {
    const body = (await tasks.wait(await stored(user, "task_id"))) as FinishedMessage;
    messages.push({ id: user, timestamp: new Date(), attempts: 1, body });
  }
  await worker.queue(createMessageBatch("proof-orders-finished", messages), env);
}

/** Places an order while its circuit is paused, so that its task stays open. */
async function putPaused(user: string, given: Env = env): Promise<string> {
  await circuits.pause(given.CIRCUIT);
  await put(user, VALID, given);
  return stored(user, "task_id");
}

async function deleteAllTasks(): Promise<void> {
  for (const tag of await column(env, "SELECT tag FROM users")) await tasks.erase(tag);
}

beforeAll(() => applyD1Migrations(env.DB, env.MIGRATIONS));
beforeEach(async () => {
  await deleteAllTasks();
  await onAllTables("DELETE FROM");
  await env.DB.exec("DROP TRIGGER IF EXISTS refusal");
  await circuits.resume(env.CIRCUIT);
});

test("a repeated request gives one order, which is booked with its calldata and without its input", async () => {
  const responses = await Promise.all([1, 2, 3].map(() => put("ann")));
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
  await deliver("ann", "ann");
  expect(await stored("ann", "status")).toBe("completed");

  const order = await read("ann");
  const { proof, public_inputs, calldata } = order;
  expect(await circuits.verify({ circuit: env.CIRCUIT, proof, public_inputs })).toMatchObject({
    valid: true,
  });
  expect((calldata.at(-1) as string[]).map(BigInt)).toEqual(public_inputs.map(BigInt));
  expect(await (await put("ann")).json()).toEqual(order);
  expect(await allTasks()).toHaveLength(1);
  expect(await database()).not.toMatch(new RegExp(`${SECRET}|AGE ENCRYPTED`));
});

test("another input under the same ID gets a 409, and isn't proved", async () => {
  const responses = await Promise.all([put("ann"), put("ann", OTHER_VALID)]);
  expect(responses.map(({ status }) => status).sort()).toEqual([200, 409]);
  expect(await allTasks()).toHaveLength(1);
});

test("a user can't read another's order, and an unedited deployment refuses everyone", async () => {
  await put("ann");
  expect((await get("bob")).status).toBe(404);
  // Once you have your own authentication, send these three requests without its credentials.
  const deployed = { ...outage, TROIKA_LOCAL_URL: undefined };
  const responses = [
    await put("ann", VALID, deployed),
    await get("ann", deployed),
    await erase("ann", deployed),
  ];
  expect(responses.map(({ status }) => status)).toEqual([401, 401, 401]);
  expect((await send("ann", "GET", "/api/v1/circuits", undefined, deployed)).status).toBe(404);
  expect((await send("ann", "GET", "/api/v1/circuits")).status).toBe(200);
  expect(await (await send("ann", "GET", "/me/orders/a.b")).text()).toContain("1 to 64");
});

const [FIRST] = PUBLIC_INPUTS;

test.for([
  ['{"a": 1,}', 400, "position 8"],
  [`{}${" ".repeat(700_000)}`, 400, "larger than 700000 bytes"],
  ["[]", 422, "input must be an object"],
  ["{}", 422, "is missing"],
  [JSON.stringify({ ...VALID, [FIRST]: "9".repeat(80) }), 422, `input.${FIRST}`],
] as const)(
  "bad input %# is refused with its reason, and can be corrected",
  async ([body, status, reason]) => {
    const response = await send("ann", "PUT", "/me/orders/1", body);
    expect([response.status, await response.text()]).toEqual([status, expect.stringContaining(reason)]);
    expect([(await get("ann")).status, (await put("ann")).status]).toEqual([404, 200]);
  },
);

test("the cron books orders whose messages were lost, and an untrue or canceled one fails", async () => {
  await tasks.cancel(await putPaused("canceled"));
  await circuits.resume(env.CIRCUIT);
  await Promise.all([put("untrue", UNTRUE), put("ann")]);
  for (const { task_id } of await allTasks()) await tasks.wait(task_id);
  await cron();
  await deleteAllTasks();
  expect(await read("canceled")).toEqual({ status: "failed", error_code: "cancelled" });
  expect(await read("untrue")).toEqual({ status: "failed", error_code: "invalid-input" });
  expect(await read("ann")).toMatchObject({ status: "completed" });
});

test("a booking that throws doesn't block the rest of its batch", async () => {
  await circuits.pause(env.CIRCUIT);
  await Promise.all([put("ann"), put("bob")]);
  const refused = `NEW.task_id = '${await stored("ann", "task_id")}'`;
  await env.DB.exec(
    `CREATE TRIGGER refusal BEFORE UPDATE ON orders WHEN ${refused} BEGIN SELECT raise(ABORT, 'refused'); END`,
  );
  await circuits.resume(env.CIRCUIT);
  await deliver("ann", "bob");
  expect([await stored("ann", "status"), await stored("bob", "status")]).toEqual(["open", "completed"]);
});

test("during an outage or with a wrong configuration, a new order gets 503, and booked ones stay readable", async () => {
  await put("ann");
  await deliver("ann");
  await circuits.retire("previous");
  const mistakes = [{ CIRCUIT: "previous" }, { POOL_KEY: "" }, { ORDER_SECRET: "" }, { PUBLIC_INPUTS: [] }];
  for (const broken of [outage, ...mistakes.map((mistake) => ({ ...env, ...mistake }))]) {
    expect((await put("bob", VALID, broken)).status).toBe(503);
    expect(await (await get("ann", broken)).json()).toMatchObject({ status: "completed" });
  }
  expect((await get("bob")).status).toBe(404);
});

test("an order whose task the cluster has lost can be sent again, but only with the same input", async () => {
  await putPaused("ann");
  await deleteAllTasks();
  await circuits.resume(env.CIRCUIT);
  expect(await read("ann")).toEqual({ status: "lost" });
  expect([(await put("ann", OTHER_VALID)).status, (await put("ann")).status]).toEqual([409, 200]);
  await deliver("ann");
  expect(await read("ann")).toMatchObject({ status: "completed" });
});

test("a lost order whose input no longer fits the circuit can be sent with another one", async () => {
  await putPaused("ann");
  await deleteAllTasks();
  expect(await read("ann")).toEqual({ status: "lost" });
  const changed = through(async (url, init) => {
    const circuit = await (await env.TROIKA.fetch(url, init)).json<{ inputs: object[] }>();
    return Response.json({ ...circuit, inputs: [...circuit.inputs, { name: "added", count: 1 }] });
  });
  expect([(await put("ann", VALID, changed)).status, (await put("ann", OTHER_VALID)).status]).toEqual([
    422, 200,
  ]);
});

test("erasing a user removes their orders and tasks, but not another user's with the same input", async () => {
  await Promise.all([put("ann-1"), put("bob")]);
  await deliver("ann-1");
  expect([(await erase("ann-1")).status, (await erase("ann-1")).status]).toEqual([204, 204]);
  expect((await get("ann-1")).status).toBe(404);
  expect(await database()).not.toContain("ann-1");
  await deliver("bob");
  expect(await allTasks()).toMatchObject([{ task_id: await stored("bob", "task_id"), status: "completed" }]);
});

test.for(["GET", "POST"])("an erasure during a submission's %s leaves nothing behind", async (method) => {
  const erasing = during(method, () => erase("ann-1"));
  expect((await put("ann-1", VALID, erasing)).status).toBe(410);
  expect(await database()).not.toContain("ann-1");
  expect(await allTasks()).toEqual([]);
});

test("an erasure during a slow upload leaves nothing behind", async () => {
  const slow = new ReadableStream(
    {
      async pull(controller) {
        await erase("ann-1");
        controller.enqueue(new TextEncoder().encode(JSON.stringify(VALID)));
        controller.close();
      },
    },
    { highWaterMark: 0 },
  );
  expect((await send("ann-1", "PUT", "/me/orders/1", slow)).status).toBe(410);
  expect(await database()).not.toContain("ann-1");
  expect(await allTasks()).toEqual([]);
});

test("the cron completes an erasure that an outage has interrupted", async () => {
  for (const user of ["ann-1", "bob"]) {
    await put(user);
    expect((await erase(user, outage)).status).toBe(503);
  }
  expect((await put("bob")).status).toBe(410);
  expect(await allTasks()).toHaveLength(1);
  await cron();
  expect(await database()).not.toContain("ann-1");
  expect(await allTasks()).toEqual([]);
});

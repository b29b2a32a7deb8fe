/**
 * Runs the application inside workerd, with its D1 database, against a real cluster and pool. That cluster is in
 * another process and can't reach the Queue, so the tests deliver all messages themselves.
 */
import {
  applyD1Migrations,
  createExecutionContext,
  createMessageBatch,
  createScheduledController,
  type D1Migration,
  getQueueResult,
} from "cloudflare:test";
import { env as bindings } from "cloudflare:workers";
import { beforeAll, beforeEach, expect, test } from "vitest";
import { type Check, type Env, troika } from "../env.ts";
import worker from "../index.ts";

interface Order {
  readonly task_id: string;
  readonly status: string;
  readonly proof: object;
  readonly public_inputs: string[];
}

/** The messages that the application has sent itself, and that haven't been delivered. */
const sent: Check[] = [];
const CHECKS = {
  send: async (body: Check) => sent.push(body),
  sendBatch: async (batch: { body: Check }[]) => sent.push(...batch.map(({ body }) => body)),
};
const env = { ...bindings, CHECKS } as unknown as Env & { readonly MIGRATIONS: D1Migration[] };
const { tasks, circuits } = troika(env);
const VALID = { n: String(31_337 * 78_553), a: "31337", b: "78553" };

const through = (fetch: (url: string, init: RequestInit) => Promise<Response>): Env => ({
  ...env,
  TROIKA: { fetch } as Fetcher,
});
const outage = through(() => Promise.reject(new Error("Network connection lost.")));

/** Returns bindings with which a canceled task looks as if it had failed with this code. */
const failingWith = (code: string): Env =>
  through(async (url, init) => {
    const response = await env.TROIKA.fetch(url, init);
    const task = await response.json<{ status?: string }>();
    const failure = task.status === "cancelled" && { status: "failed", error_code: code };
    return Response.json({ ...task, ...failure }, { status: response.status });
  });

/** Returns bindings with which `act` runs while the first matching call is on its way to the cluster. */
function during(method: string, act: () => Promise<unknown>): Env {
  let acted: Promise<unknown> | undefined;
  return through(async (url, init) => {
    if (init.method === method) acted ??= act();
    await acted;
    return env.TROIKA.fetch(url, init);
  });
}

function send(method: string, path: string, body?: string, given: Env = env): Promise<Response> {
  return worker.fetch(new Request(`http://localhost${path}`, { method, body }), given);
}

const put = (user: string, input: unknown = VALID, given?: Env) =>
  send("PUT", `/users/${user}/orders/1`, JSON.stringify(input), given);
const read = async (user: string) => (await send("GET", `/users/${user}/orders/1`)).json<Order>();
const erase = (user: string, given?: Env) => send("DELETE", `/users/${user}`, undefined, given);
const allTasks = async () => (await tasks.list()).items;

async function database(): Promise<string> {
  const tables = await env.DB.batch(
    ["users", "orders"].map((name) => env.DB.prepare(`SELECT * FROM ${name}`)),
  );
  return JSON.stringify(tables.map(({ results }) => results));
}

/** Delivers messages to the consumer, and returns how many of them it wants to retry. */
async function deliver(given: Env = env, bodies = sent.splice(0)): Promise<number> {
  const messages = bodies.map((body, at) => ({ id: `${at}`, timestamp: new Date(), attempts: 1, body }));
  const batch = createMessageBatch<Check>("proof-orders-finished", messages);
  await worker.queue(batch, given);
  return (await getQueueResult(batch, createExecutionContext())).retryMessages.length;
}

async function sweep(given: Env = env): Promise<number> {
  sent.length = 0;
  await worker.scheduled(createScheduledController(), given);
  return deliver(given);
}

/** Waits for an order's task, delivers the cluster's message, and returns the order. */
async function finished(user: string): Promise<Order> {
  const { task_id } = await read(user);
  await tasks.wait(task_id);
  await deliver(env, [{ task_id }]);
  return read(user);
}

/** Places an order, cancels its task before a pool can take it, and returns the task's ID. */
async function cancelled(user: string, given: Env = env): Promise<string> {
  await circuits.pause(given.CIRCUIT);
  await put(user, VALID, given);
  await deliver();
  const { task_id } = await read(user);
  await tasks.cancel(task_id);
  await circuits.resume(given.CIRCUIT);
  return task_id;
}

async function deleteAllTasks(): Promise<void> {
  for (const action of ["cancel", "delete"] as const)
    await tasks.bulk({ action, filter: { created_after: new Date(0).toISOString() } });
}

beforeAll(() => applyD1Migrations(env.DB, env.MIGRATIONS));
beforeEach(async () => {
  await env.DB.exec("DELETE FROM orders; DELETE FROM users");
  await deleteAllTasks();
  await circuits.resume(env.CIRCUIT);
  sent.length = 0;
});

test("an order is stored sealed and proved once, although its request and its messages are repeated", async () => {
  const responses = await Promise.all([1, 2, 3].map(() => put("ann")));
  expect(responses.map(({ status }) => status).sort()).toEqual([200, 200, 201]);
  expect(await database()).toContain("AGE ENCRYPTED FILE");
  expect(await database()).not.toContain(`\\"${VALID.a}\\"`);
  await Promise.all(sent.splice(0).map((message) => deliver(env, [message])));

  const { status, proof, public_inputs } = await finished("ann");
  expect({ status, public_inputs }).toEqual({ status: "completed", public_inputs: [VALID.n] });
  expect(await circuits.verify({ circuit: env.CIRCUIT, proof, public_inputs })).toMatchObject({
    valid: true,
  });
  expect(await allTasks()).toHaveLength(1);
  expect(await database()).not.toContain("AGE ENCRYPTED FILE");
});

test.for([
  ["{", 400, "the body must be JSON"],
  ["[]", 422, "input must be an object"],
  ['{"n": 6, "a": 2}', 422, "input.b is missing"],
  ['{"n": 6, "a": 2, "b": [3, 4]}', 422, "input.b needs 1 value, but has 2"],
  ['{"n": 6, "a": 2, "b": 12345678901234567890}', 422, "input.b is 2^53 or larger"],
  [" ".repeat(700_001), 413, "larger than"],
] as const)("bad input %# is refused with its reason", async ([body, status, reason]) => {
  const response = await send("PUT", "/users/ann/orders/1", body);
  expect([response.status, await response.text()]).toEqual([status, expect.stringContaining(reason)]);
  expect((await send("GET", "/users/ann/orders/1")).status).toBe(404);
});

test("an invalid ID is refused with the rule, and doesn't look like an erased user", async () => {
  const tooLong = send("GET", `/users/ann/orders/${"1".repeat(65)}`);
  for (const response of await Promise.all([put("ann@example.com"), erase("ann@example.com"), tooLong]))
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining("1 to 64")]);
});

test("an order that can never succeed fails with its reason, and the sweep recovers the later ones", async () => {
  await put("outside", { ...VALID, n: "9".repeat(80) });
  await put("untrue", { ...VALID, n: "7" });
  await put("ann");
  expect(await sweep()).toBe(0);
  expect(await read("outside")).toMatchObject({
    status: "failed",
    error: expect.stringContaining("input.n"),
  });
  expect(await finished("untrue")).toMatchObject({ status: "failed", error_code: "invalid-input" });
  expect(await finished("ann")).toMatchObject({ status: "completed" });
});

test("an outage or a wrong configuration fails no order", async () => {
  await put("ann");
  for (const broken of [outage, { ...env, TROIKA_TOKEN: "a\nb" }, { ...env, TROIKA_LOCAL_URL: undefined }]) {
    expect((await put("bob", VALID, broken)).status).toBe(503);
    expect(await sweep(broken)).toBe(1);
  }
  for (const mistake of [
    { POOL_KEY: "" },
    { PUBLIC_INPUTS: [] },
    { PUBLIC_INPUTS: ["n", "a"] },
    { CIRCUIT: "x" },
  ])
    expect((await put("bob", VALID, { ...env, ...mistake })).status).toBe(503);
  await sweep();
  expect(await finished("ann")).toMatchObject({ status: "completed" });
});

test("a broken proving machine fails no order, and only the sweep retries its task", async () => {
  const id = await cancelled("ann");
  for (const code of ["given-up", "no-capable-worker", "exit-1"]) {
    expect(await deliver(failingWith(code), [{ task_id: id }])).toBe(0);
    expect([(await read("ann")).status, (await tasks.get(id)).status]).toEqual(["open", "cancelled"]);
  }
  await sweep(failingWith("given-up"));
  expect(await finished("ann")).toMatchObject({ status: "completed", task_id: id });
});

test("the sweep replaces a task that the cluster has lost", async () => {
  await circuits.pause(env.CIRCUIT);
  await put("ann");
  await deliver();
  await deleteAllTasks();
  await circuits.resume(env.CIRCUIT);
  await sweep();
  expect(await finished("ann")).toMatchObject({ status: "completed" });
});

test("an order keeps its circuit, and fails if that is retired before it was proved", async () => {
  const before = { ...env, CIRCUIT: "factors-v0" };
  await put("early", VALID, before);
  await deliver();
  expect(await finished("early")).toMatchObject({ status: "completed", circuit: "factors-v0" });
  await cancelled("broken", before);
  await put("late", VALID, before);
  await circuits.retire("factors-v0");
  expect(await sweep({ ...failingWith("exit-1"), CIRCUIT: "factors-v0" })).toBe(2);
  await sweep(failingWith("exit-1"));
  for (const user of ["broken", "late"])
    expect(await read(user)).toMatchObject({ status: "failed", error_code: "circuit-retired" });
});

test("erasing a user removes their orders and tasks, but not another user's with the same input", async () => {
  await Promise.all([put("ann-1"), put("bob")]);
  await deliver();
  await finished("ann-1");
  expect((await erase("ann-1")).status).toBe(204);
  expect(await database()).not.toContain("ann-1");
  const { task_id, status } = await finished("bob");
  expect([status, await allTasks()]).toMatchObject(["completed", [{ task_id }]]);
});

test("an erasure during the check of an order keeps its input from being submitted again", async () => {
  await circuits.pause(env.CIRCUIT);
  await put("ann");
  await deliver();
  const erasing = during("GET", () => erase("ann"));
  const calls: unknown[] = [];
  const watched = through((url, init) => {
    calls.push(init.method);
    return erasing.TROIKA.fetch(url, init);
  });
  expect(await sweep(watched)).toBe(0);
  expect([calls, await allTasks()]).toEqual([["GET", "GET"], []]);
});

test("an erasure while an order is sealed or submitted leaves nothing behind", async () => {
  expect(
    (
      await put(
        "ann",
        VALID,
        during("GET", () => erase("ann")),
      )
    ).status,
  ).toBe(404);
  await put("bob");
  await deliver(during("POST", () => erase("bob")));
  expect(await database()).not.toContain("AGE ENCRYPTED FILE");
  expect(await allTasks()).toEqual([]);
});

test("the sweep completes an erasure that an outage has interrupted", async () => {
  await put("ann");
  await deliver();
  expect((await erase("ann", outage)).status).toBe(202);
  expect(await allTasks()).toHaveLength(1);
  await sweep();
  expect(await allTasks()).toEqual([]);
});

test("requests reach the cluster only if TROIKA_LOCAL_URL is set", async () => {
  expect((await send("GET", "/api/v1/circuits")).status).toBe(200);
  const closed = through(() => expect.unreachable("the request was forwarded"));
  for (const TROIKA_LOCAL_URL of [undefined, ""])
    for (const path of ["/", "/api/v1/circuits", "/users/a/b"])
      expect((await send("GET", path, undefined, { ...closed, TROIKA_LOCAL_URL })).status).toBe(404);
});

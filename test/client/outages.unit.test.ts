/** Uses fake timers to test waits that last for hours and span outages. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";

const HOUR = 3_600_000;
const ID = "019b5f3a-0000-7000-8000-000000000000";

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

interface Network {
  /** The time at which the task completes. */
  readonly ends?: number;
  readonly outage?: readonly [from: number, to: number];
  /** The network drops every connection after this many milliseconds. */
  readonly cuts_ms?: number;
}

function clientOf({ ends = 99 * HOUR, outage: [from, to] = [0, 0], cuts_ms = HOUR }: Network) {
  return createClient({
    url: "http://localhost",
    fetch: async (url, init) => {
      const { wait } = init?.body
        ? JSON.parse(String(init.body))
        : Object.fromEntries(new URL(String(url)).searchParams);
      const responseMs = Math.min(1_000 * Number(wait), Math.max(0, ends - Date.now()));
      await sleep(Math.min(responseMs, cuts_ms));
      if (responseMs > cuts_ms || (from <= Date.now() && Date.now() < to))
        throw new TypeError("fetch failed");
      const task = { task_id: ID, status: Date.now() < ends ? "pending" : "completed" };
      return Response.json(init?.body ? { ended: Date.now() < ends ? [] : [task], not_found: [] } : task);
    },
  });
}

/**
 * Advances the fake clock until the call settles. Returns its result or error, and the time at which it
 * settled.
 */
async function settled(call: Promise<unknown>): Promise<readonly [unknown, number]> {
  let outcome: readonly [unknown, number] | undefined;
  const note = (value: unknown): void => {
    outcome = [value, Date.now()];
  };
  call.then(note, note);
  while (outcome === undefined) await vi.advanceTimersByTimeAsync(60_000);
  return outcome;
}

const around = (ms: number) => expect.toSatisfy((time: number) => time >= ms && time < ms + 35_000);

test("a six-hour wait survives a one-hour outage and a proxy that drops each poll after 19 s", async () => {
  const { tasks } = clientOf({ ends: 5 * HOUR, cuts_ms: 19_000, outage: [HOUR, 2 * HOUR] });
  expect(await settled(tasks.wait(ID, { timeout_ms: 6 * HOUR }))).toMatchObject([
    { status: "completed" },
    around(5 * HOUR),
  ]);
});

test("waitMany survives a half-hour outage", async () => {
  const { tasks } = clientOf({ ends: HOUR, outage: [1_000, HOUR / 2] });
  expect(await settled(tasks.waitMany([ID]).next())).toMatchObject([
    { value: { status: "completed" } },
    around(HOUR),
  ]);
});

test("on timeout, a wait returns the unfinished task, or throws if the cluster is still unreachable", async () => {
  const timeoutMs = HOUR / 6;
  expect(
    await settled(clientOf({ cuts_ms: 19_000 }).tasks.wait(ID, { timeout_ms: timeoutMs })),
  ).toMatchObject([{ status: "pending" }, around(timeoutMs)]);
  const began = Date.now();
  expect(
    await settled(clientOf({ outage: [0, HOUR] }).tasks.wait(ID, { timeout_ms: timeoutMs })),
  ).toMatchObject([{ code: "unreachable" }, around(began + timeoutMs)]);
});

test("a wait with a short timeout is retried for as long as any other call", async () => {
  const [task] = await settled(clientOf({ outage: [0, 10_000] }).tasks.wait(ID, { timeout_ms: 100 }));
  expect(task).toMatchObject({ status: "pending" });
});

/** A `fetch` that hangs for every host except `good`. */
const silentFetch: typeof fetch = (url, init) =>
  new Promise((resolve, reject) => {
    if (String(url).includes("good")) resolve(Response.json({ task_id: ID, status: "pending" }));
    init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
  });

test.each([
  [0, 10_000],
  [1_000, 3_000],
  [60_000, 62_000],
])("with an unresponsive host, a wait of %i ms fails after %i ms", async (timeoutMs, endMs) => {
  const { tasks } = createClient({ url: "http://localhost", fetch: silentFetch });
  expect(await settled(tasks.wait(ID, { timeout_ms: timeoutMs }))).toMatchObject([
    { code: "unreachable" },
    endMs,
  ]);
});

test("a short wait fails over from an unresponsive host", async () => {
  const { tasks } = createClient({
    url: "http://silent.localhost,http://good.localhost",
    fetch: silentFetch,
  });
  expect(await settled(tasks.wait(ID, { timeout_ms: 100 }))).toMatchObject([{ status: "pending" }, 2_100]);
});

test("Cloudflare's error 1042 fails a wait, and the message suggests a service binding", async () => {
  const fetch = async () => new Response("error code: 1042", { status: 404 });
  const [error] = await settled(createClient({ url: "http://localhost", fetch }).tasks.wait(ID));
  expect(error).toMatchObject({ retryable: false, message: expect.stringContaining("service binding") });
});

test("the retry window starts at the first failure", async () => {
  let requests = 0;
  const client = createClient({
    url: "http://localhost",
    retry_for_ms: 5_000,
    fetch: async () => {
      if (++requests % 2 === 0) return Response.json({ committed: true });
      await sleep(9_000);
      throw new TypeError("fetch failed");
    },
  });
  for (const call of [() => client.tasks.list(), () => client.operations.put("a", { type: "a", payload: 1 })])
    expect((await settled(call()))[0]).toEqual({ committed: true });
});

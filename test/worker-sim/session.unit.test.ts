/** Tests heartbeat timing when requests fail or a proxy sends Retry-After. */
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { createSession } from "../../worker-sim/pool/worker/session.ts";

/**
 * Simulates a session, and returns the times of its heartbeats in seconds. Only the first heartbeat succeeds,
 * so the lease expires at 60 s. The others get a 429 response with `headers`.
 */
async function heartbeats(
  headers: Record<string, string>,
  logged: number[] = [],
): Promise<readonly number[]> {
  const times: number[] = [];
  const over = new AbortController();
  let now = 0;
  const session = createSession({
    client: createClient({
      url: "http://localhost",
      async fetch(url) {
        if (!String(url).endsWith("/heartbeat"))
          return Response.json({ lease_ms: 30_000, heartbeat_interval_ms: 10_000, circuits: [] });
        return times.push(now / 1_000) === 1 ? Response.json({}) : new Response("", { status: 429, headers });
      },
    }),
    log(message) {
      if (message === "heartbeat failed") logged.push(now / 1_000);
    },
    registration: { worker_id: "w", boot_id: "b" },
    offer: () => ({ circuits: [], max_concurrent_tasks: 1 }),
    signal: over.signal,
    holdsLeases: () => true,
    listing: () => [{ lease_id: "t.1" }],
    onRegistered() {},
    onHeartbeat() {},
    mayRegister: () => true,
    skipsHeartbeat: () => false,
  });
  vi.spyOn(Date, "now").mockImplementation(() => now);
  vi.spyOn(timers, "setTimeout").mockImplementation(async (ms = 0) => {
    // A real pool calls `confirmLeases` before each pull, so call it between heartbeats here too.
    await session.confirmLeases();
    now += ms;
    if (now > 90_000) over.abort();
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
  await session.register();
  await session.sendHeartbeats();
  return times;
}

test("a failed heartbeat is retried quickly", async () => {
  expect((await heartbeats({})).slice(0, 4)).toEqual([0, 10, 10.5, 11]);
});

test("an outage is logged once per heartbeat interval, not on every retry", async () => {
  const logged: number[] = [];
  await heartbeats({}, logged);
  expect(logged).toEqual([10, 20, 30, 40, 50, 60, 70, 80, 90]);
});

test("heartbeats wait for Retry-After", async () => {
  expect((await heartbeats({ "retry-after": "12" })).slice(0, 5)).toEqual([0, 10, 22, 34, 46]);
});

test("a long Retry-After is shortened, so that heartbeats are retried before the lease expires", async () => {
  const times = await heartbeats({ "retry-after": "3600" });
  expect(times.map(Math.floor)).toEqual([0, 10, 35, 47, 53, 56, 58, 59, 59, 60, 70, 80]);
});

test("heartbeats continue while the pool's attempts to re-register a rejected circuit are failing", async () => {
  const over = new AbortController();
  // The circuits that each registration response accepts. The second list is empty, as in a new cluster that
  // hasn't imported its backup yet.
  const given = [["merkle"], []];
  let unanswered = 0;
  let heartbeats = 0;
  const session = createSession({
    client: createClient({
      url: "http://localhost",
      async fetch(url) {
        if (String(url).endsWith("/heartbeat")) {
          if (unanswered > 0) heartbeats++;
          if (heartbeats === 3) over.abort();
          return Response.json({});
        }
        const circuits = given.shift();
        if (circuits) return Response.json({ lease_ms: 1, heartbeat_interval_ms: 1, circuits });
        unanswered++;
        return new Response("", { status: 503 });
      },
    }),
    log() {},
    registration: { worker_id: "w", boot_id: "b" },
    offer: () => ({ circuits: [{ name: "merkle", vk_hash: "h" }], max_concurrent_tasks: 1 }),
    signal: over.signal,
    holdsLeases: () => true,
    listing: () => [{ lease_id: "t.1" }],
    onRegistered() {},
    onHeartbeat() {},
    mayRegister: () => true,
    skipsHeartbeat: () => false,
  });
  onTestFinished(() => over.abort());
  await session.register();
  await session.register();
  await session.sendHeartbeats();
  expect(heartbeats).toBe(3);
});

test("a worker keeps its other keys while the cluster's release rejects a post-quantum one", async () => {
  const recipients = [`age1pq1${"q".repeat(1_952)}`, `age1${"q".repeat(58)}`];
  const sent: unknown[] = [];
  let isUpgraded = false;
  const session = createSession({
    client: createClient({
      url: "http://localhost",
      async fetch(_, init) {
        const body = JSON.parse(await new Response(init?.body).text());
        sent.push(body.recipients);
        if (isUpgraded || !body.recipients.includes(recipients[0]))
          return Response.json({ lease_ms: 30_000, heartbeat_interval_ms: 10_000, circuits: [] });
        const errors = [{ pointer: "/recipients/0", detail: "must be an age X25519 recipient" }];
        return Response.json(
          { code: "invalid-request", status: 400, detail: "invalid", retryable: false, errors },
          { status: 400, headers: { "content-type": "application/problem+json" } },
        );
      },
    }),
    log() {},
    registration: { worker_id: "w", boot_id: "b", recipients },
    offer: () => ({ circuits: [], max_concurrent_tasks: 1 }),
    signal: new AbortController().signal,
    holdsLeases: () => false,
    listing: () => [],
    onRegistered() {},
    onHeartbeat() {},
    mayRegister: () => true,
    skipsHeartbeat: () => false,
  });
  await session.register();
  isUpgraded = true;
  await session.register();
  expect(sent).toEqual([recipients, recipients.slice(1), recipients]);
});

test.for([
  { limited_to: ["other-*"], warns: false },
  { limited_to: ["own-*"], warns: true },
  { limited_to: undefined, warns: true },
])(
  "a rejection's wording doesn't decide whether the pool warns of it (%j)",
  async ({ limited_to, warns }) => {
    const log = vi.fn();
    const registered = { lease_ms: 30_000, heartbeat_interval_ms: 10_000, circuits: [], warnings: ["Nein."] };
    const fetch = async (url: unknown) =>
      Response.json(String(url).includes("/circuits") ? { items: [], limited_to } : registered);
    await createSession({
      client: createClient({ url: "http://localhost", fetch }),
      log,
      registration: { worker_id: "w", boot_id: "b" },
      offer: () => ({ circuits: [{ name: "own-1", vk_hash: "00" }], max_concurrent_tasks: 1 }),
      signal: new AbortController().signal,
      holdsLeases: () => false,
      listing: () => [],
      onRegistered() {},
      onHeartbeat() {},
      mayRegister: () => true,
      skipsHeartbeat: () => false,
    }).register();
    const hasWarned = () => log.mock.calls.some(([message]) => message.includes("rejected these circuits"));
    if (warns) await vi.waitUntil(hasWarned, 15_000);
    else await timers.setTimeout(200);
    expect(hasWarned()).toBe(warns);
  },
);

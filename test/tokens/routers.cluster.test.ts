/**
 * Tests which tokens are accepted, using real routers and replicas in virtual time. It doesn't cover how
 * workerd handles streams and sockets.
 */
import { afterEach, beforeEach, expect, test } from "vitest";
import type { ServerSocket } from "../failover/sockets.ts";
import { NAMES } from "../replica/harness.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { CONFIGURED_TOKENS, EVENT, hashOf, Site } from "./site.ts";

const BOUND_MS = 40_000;
const STALE = "GET /api/v1/tasks?consistency=stale";
const [ONE, TWO, THREE] = NAMES;

let site: Site;
beforeEach(async () => {
  site = await Site.start();
});
afterEach(() => site.group.release());

const pass = (ms: number) => site.group.time.pass(ms);
const statusOf = async (host: string, secret: string, request: string, body?: unknown) =>
  (await site.ask(host, secret, request, body)).status;
const write = (host: string, secret: string) => statusOf(host, secret, "POST /events", EVENT);

async function create(name: string, role = "submitter", more = {}, secret = name): Promise<void> {
  const body = { sha256: hashOf(secret), role, ...more };
  expect(await site.ask(ONE, "root", `PUT /api/v1/tokens/${name}`, body)).toMatchObject({ status: 200 });
}

async function revoke(name: string, host: string = ONE): Promise<Record<string, unknown>> {
  const { status, body } = await site.ask(host, "root", `DELETE /api/v1/tokens/${name}`);
  expect(status).toBe(200);
  return body;
}

const wakes = () => site.group.logs.filter((line) => line.includes("raft: woken")).length;

test("a new token works immediately on every host, even one that just rejected it", async () => {
  for (const host of NAMES) expect(await write(host, "ann")).toBe(401);
  await create("ann");
  for (const host of NAMES) expect(await write(host, "ann")).toBe(200);
  const { body } = await site.ask(TWO, "root", "GET /api/v1/tokens");
  expect(body.items).toMatchObject([
    { name: "alone", source: "variable" },
    { name: "ann", role: "submitter", source: "cluster" },
    { name: "limited", circuits: ["merkle"] },
    { name: "moved" },
    { name: "root" },
  ]);
  expect(JSON.stringify(body)).not.toContain(hashOf("ann"));
});

test("a token that was revoked while a host was off stays revoked when that host boots", async () => {
  await create("ann");
  await create("moved", "submitter", { moved: true });
  await pass(2_000);
  site.switchOff(THREE);
  for (const name of ["ann", "moved"]) expect(await revoke(name)).toMatchObject({ variable: false });
  expect(await revoke("alone")).toMatchObject({ variable: true });

  site.isolate(THREE);
  site.switchOn(THREE);
  for (const request of [STALE, "GET /metrics", "GET /api/v1/session"]) {
    for (const name of ["ann", "moved"])
      expect(await statusOf(THREE, name, request), `${name}: ${request}`).toBe(503);
    expect(await statusOf(THREE, "root", request)).toBe(200);
  }
  expect(await write(THREE, "alone")).toBe(503);
  site.heal();
  for (const name of ["ann", "moved", "alone"]) expect(await write(THREE, name)).toBe(401);
});

test("a limited token keeps its limit when moved from TROIKA_TOKENS into the cluster, and can then be revoked", async () => {
  const { sha256, circuits } = CONFIGURED_TOKENS[3] ?? {};
  await create("limited", "submitter", { sha256, circuits, moved: true });
  expect(await statusOf(TWO, "limited", "GET /api/v1/circuits/merkle")).toBe(200);
  expect(await statusOf(TWO, "limited", "GET /api/v1/circuits/range")).toBe(403);
  await revoke("limited");
  expect(await statusOf(ONE, "limited", "GET /api/v1/circuits/merkle")).toBe(401);
});

test("a router that loses its quorum does not reject the retry of a committed rotation", async () => {
  const rotate = (host: string, secret: string) =>
    statusOf(host, "root", "PUT /api/v1/tokens/alone", { sha256: hashOf(secret), overlap_ms: 60_000 });
  expect(await write(ONE, "root")).toBe(200);
  // The replicas in this test have no TROIKA_TOKENS, so a self-hosted router won't find the old secret on the
  // other hosts, and will reject a rotation with an overlap.
  site.isSelfHosted = true;
  expect(await rotate(THREE, "rejected")).toBe(409);
  expect(await rotate(ONE, "new")).toBe(200);

  // Cut the router off at its membership query, which comes after it has fetched the other hosts' tokens.
  site.calls.length = 0;
  site.blocks = () => site.calls.some(({ text }) => text.includes('"what":"cluster"'));
  expect(await rotate(THREE, "new")).toBe(503);
  site.blocks = () => false;
  expect(await rotate(THREE, "new")).toBe(200);
  expect(await write(THREE, "new")).toBe(200);
});

test("a host without a quorum rejects a TROIKA_TOKENS entry that its own replica knows is revoked", async () => {
  await revoke("alone");
  await pass(10_000);
  site.isolate(THREE);
  site.crash(THREE);
  expect(await statusOf(THREE, "alone", STALE)).toBe(401);
});

test("a revoked TROIKA_TOKENS entry can't read while the host's replica is slow to start", async () => {
  await revoke("alone");
  await pass(10_000);
  site.isolate(THREE);
  site.crash(THREE);
  const until = site.group.time.now + 1_000;
  site.blocks = () => site.group.time.now < until;
  expect([401, 503]).toContain(
    await statusOf(THREE, "alone", `GET /replicas/${THREE}/api/v1/tasks?consistency=stale`),
  );
});

test("an outage returns 503 instead of 401, and stale reads keep working for an hour", async () => {
  await create("ann");
  expect(await write(THREE, "ann")).toBe(200);
  site.isolate(THREE);
  await create("ben");
  await pass(BOUND_MS);
  for (const secret of ["ann", "ben", "root", "never"]) {
    await pass(10_000);
    const { status } = await site.group.time.outcome(site.send(THREE, secret, "POST /events", EVENT), 5_000);
    expect(status, secret).toBe(503);
  }
  expect(await statusOf(THREE, "ann", "POST /api/v1/proofs/verify", {})).toBe(503);
  site.group.time.skip(3_400_000);
  for (const request of [STALE, "GET /status"]) expect(await statusOf(THREE, "ann", request)).toBe(200);
  site.group.time.skip(200_000);
  for (const request of [STALE, "GET /status"]) expect(await statusOf(THREE, "ann", request)).toBe(503);
  expect(await statusOf(THREE, "root", "GET /api/v1/cluster/export?consistency=stale")).toBe(200);
});

test("replicas that restart before learning that a revocation committed don't confirm the old token table", async () => {
  await create("ann");
  await pass(2_000);
  const { leader, followers } = site.group;
  const [stores, misses] = followers;
  site.isolate(misses);
  await revoke("ann", leader);
  site.heal();
  site.switchOff(leader);
  site.crash(stores);
  site.crash(misses);
  expect([401, 503]).toContain(await statusOf(misses, "ann", STALE));
  await pass(5_000);
  expect(await statusOf(misses, "ann", STALE)).toBe(401);
});

test("a router that can reach only the leader accepts valid tokens and rejects revoked ones", async () => {
  await create("ann");
  site.blocks = (_, replica) => replica !== site.group.leader;
  expect(await write(THREE, "ann")).toBe(200);
  await revoke("ann");
  await pass(BOUND_MS);
  expect(await write(THREE, "ann")).toBe(401);
});

test("a revoked TROIKA_TOKENS entry can't write right after an outage", async () => {
  await create("ann");
  site.isolate(THREE);
  await revoke("alone");
  expect(await statusOf(THREE, "root", "GET /status")).toBe(200);
  site.heal();
  expect(await write(THREE, "alone")).toBe(401);
});

test("a busy router makes no extra calls to refresh its token cache", async () => {
  await create("ann");
  await write(TWO, "ann");
  for (const request of [["POST /events", EVENT], ["GET /api/v1/tasks"]] as const) {
    site.calls.length = 0;
    for (let nth = 0; nth < 20; nth++) {
      expect(await statusOf(TWO, "ann", request[0], request[1])).toBe(200);
      await pass(4_000);
    }
    expect(site.calls).toHaveLength(20);
  }
});

test("authenticating a metrics scrape needs no extra calls, and doesn't wake an idle cluster", async () => {
  await create("prometheus", "viewer");
  await statusOf(TWO, "prometheus", "GET /metrics");
  await pass(20_000);
  const before = wakes();
  const counts: number[] = [];
  for (const periodMs of [15_000, 29_000, 60_000, 300_000]) {
    await pass(periodMs);
    site.calls.length = 0;
    expect(await statusOf(TWO, "prometheus", "GET /metrics")).toBe(200);
    counts.push(site.calls.filter(({ text }) => text.includes("leadership")).length);
  }
  expect([counts, wakes()]).toEqual([[3, 3, 3, 3], before]);
});

test("unknown tokens don't wake an idle cluster, and trigger at most one refresh per second", async () => {
  await create("ann");
  await write(TWO, "ann");
  await pass(60_000);
  const before = wakes();
  site.calls.length = 0;
  const responses = [];
  for (let nth = 0; nth < 200; nth++) {
    responses.push(site.send(TWO, `guess-${nth}`, "POST /events", EVENT));
    await pass(25);
  }
  const statuses = (await site.group.time.outcome(Promise.all(responses))).map(({ status }) => status);
  expect([new Set(statuses), wakes()]).toEqual([new Set([401]), before]);
  expect(site.calls.length).toBeLessThanOrEqual(3 * 7);
  site.calls.length = 0;
  await pass(60_000);
  expect(await statusOf(TWO, "guess", "GET /livez")).toBe(200);
  expect(site.calls).toEqual([]);
});

test.each([
  ["revoked", () => revoke("ann")],
  ["rotated", () => create("ann", "submitter", { overlap_ms: 1_000 }, "next")],
] as const)("a %s token's event stream closes within 40 s", async (_, end) => {
  await create("ann");
  const { time } = site.group;
  const response = await time.outcome(
    site.fetch(TWO, "ann", "/events", { headers: { accept: "text/event-stream" } }),
  );
  let hasEnded = false;
  const text = response.text().finally(() => {
    hasEnded = true;
  });
  await pass(100_000);
  expect(hasEnded).toBe(false);
  await end();
  await time.outcome(text, BOUND_MS);
});

test.each(["ann", "alone"])(
  "the live stream of the revoked token %s closes in time, even if its router can't make new calls",
  async (name) => {
    await create("ann");
    const { time } = site.group;
    const response = await time.outcome(
      site.fetch(TWO, name, "/events", { headers: { accept: "text/event-stream" } }),
    );
    const text = response.text();
    site.blocks = (router) => router === TWO;
    await revoke(name);
    await pass(BOUND_MS);
    await site.ask(ONE, "root", "POST /events", { event: { Critical: { TooLate: {} } } });
    expect(await time.outcome(text, 5_000)).not.toContain("TooLate");
  },
);

test("a consistency=stale stream closes after a revocation, even if calls from an earlier outage are still pending", async () => {
  await create("ann");
  const { time } = site.group;
  const headers = { accept: "text/event-stream" };
  const text = (await time.outcome(site.fetch(TWO, "ann", "/events?consistency=stale", { headers }))).text();
  site.blocks = (router) => router === TWO;
  await pass(BOUND_MS);
  site.blocks = () => false;
  await revoke("ann");
  await time.outcome(text, BOUND_MS);
});

test.each([2_200, 3_400])(
  "the first write after an idle period succeeds with a round-trip time of %i ms",
  async (ms) => {
    await create("ann");
    for (const name of ["ann", "alone"]) {
      site.latency_ms = 1;
      expect(await write(TWO, name)).toBe(200);
      await pass(60_000);
      site.latency_ms = ms / 2;
      expect(await write(TWO, name), name).toBe(200);
    }
  },
);

test("concurrent requests share one download of the token table", async () => {
  await create("ann");
  site.blocks = (_, replica) => replica !== site.group.leader;
  await write(TWO, "ann");
  await create("ben");
  await write(TWO, "ann");
  site.calls.length = 0;
  const responses = Promise.all(
    Array.from({ length: 50 }, () => site.send(TWO, "ann", "POST /events", EVENT)),
  );
  expect(new Set((await site.group.time.outcome(responses)).map(({ status }) => status))).toEqual(
    new Set([200]),
  );
  expect(site.calls.filter(({ text }) => text.includes('"what":"tokens"'))).toHaveLength(1);
});

test("a hint socket closes after its TROIKA_TOKENS entry expires", async () => {
  const { time } = site.group;
  site.variable = [
    ...CONFIGURED_TOKENS,
    { ...tokenEntryOf("gpu", "prover"), expires: new Date(Date.now() + 20_000).toISOString() },
  ];
  const worker = { worker_id: "gpu", boot_id: "b", max_concurrent_tasks: 1, circuits: [] };
  expect(await statusOf(TWO, "gpu", "POST /api/v1/workers", worker)).toBe(201);
  const opened = await time.outcome(
    site.fetch(TWO, "gpu", "/api/v1/workers/gpu/hints?boot_id=b", { headers: { upgrade: "websocket" } }),
  );
  await pass(20_000 + BOUND_MS);
  await write(ONE, "root");
  expect((opened as unknown as { webSocket: ServerSocket }).webSocket.readyState).toBe(3);
});

test("an import restores the other operator tokens before revoking the token that is running it", async () => {
  await create("boss", "operator");
  expect(await statusOf(ONE, "boss", "DELETE /api/v1/tokens/root")).toBe(200);
  expect(
    await statusOf(ONE, "boss", "PUT /api/v1/tokens/boss", { sha256: hashOf("next"), overlap_ms: 0 }),
  ).toBe(200);
  const { text } = (await site.ask(ONE, "next", "GET /api/v1/cluster/export")).body;
  await site.foundAnew();
  site.restartRouter(ONE);
  const refused = await site.ask(ONE, "root", "POST /api/v1/cluster/import", text);
  expect([refused.status, refused.body.detail]).toEqual([401, expect.stringContaining("another operator")]);
  expect((await site.ask(ONE, "next", "POST /api/v1/cluster/import", text)).body).toMatchObject({
    done: true,
  });
});

test("a long poll returns 401 even if it started before the router learned of the token's revocation", async () => {
  await create("ann");
  await write(TWO, "ann");
  const { time } = site.group;
  await revoke("ann");
  await pass(20_000);
  const waiting = site.send(TWO, "ann", "GET /events?after=latest&wait=25");
  await time.until("the wait has begun", 1_000, () => site.calls.some(({ path }) => path === "/events"));
  await pass(22_000);
  await write(ONE, "root");
  expect((await time.outcome(waiting, 30_000)).status).toBe(401);
});

test("a request whose body arrives slowly writes nothing once its token is revoked", async () => {
  await create("ann");
  const { readable: body, writable } = new TransformStream();
  const sending = site.fetch(TWO, "ann", "/events", { method: "POST", body, duplex: "half" } as RequestInit);
  await pass(1_000);
  await revoke("ann");
  await pass(BOUND_MS);
  void new Response(JSON.stringify(EVENT)).body?.pipeTo(writable);
  expect((await site.group.time.outcome(sending)).status).toBe(401);
});

test("the leader closes a revoked or expired token's WebSocket, and doesn't let it reconnect", async () => {
  const { time } = site.group;
  const open = (name: string) =>
    time.outcome(
      site.fetch(TWO, name, `/api/v1/workers/${name}/hints?boot_id=b`, { headers: { upgrade: "websocket" } }),
    );
  const sockets = new Map<string, ServerSocket>();
  for (const name of ["gpu", "cpu", "kept"]) {
    await create(name, "prover");
    const worker = { worker_id: name, boot_id: "b", max_concurrent_tasks: 1, circuits: [] };
    expect(await statusOf(TWO, name, "POST /api/v1/workers", worker)).toBe(201);
    sockets.set(name, ((await open(name)) as unknown as { webSocket: ServerSocket }).webSocket);
  }
  const stillOpen = () => [...sockets].flatMap(([name, { readyState }]) => (readyState === 1 ? name : []));
  await revoke("gpu");
  expect(stillOpen()).toEqual(["cpu", "kept"]);
  expect((await open("gpu")).status).toBe(401);
  await create("cpu", "prover", { overlap_ms: 120_000 }, "next");
  await pass(119_000);
  expect(stillOpen()).toEqual(["cpu", "kept"]);
  await pass(5_000);
  expect(stillOpen()).toEqual(["kept"]);
});

test("a revoked operator can't create a token through a router whose token cache is stale", async () => {
  await create("ann", "operator");
  expect(await write(TWO, "ann")).toBe(200);
  expect(await write(THREE, "ann")).toBe(200);
  await revoke("ann");
  const heir = { sha256: hashOf("heir"), role: "operator" };
  expect(await statusOf(TWO, "ann", "PUT /api/v1/tokens/heir", heir)).toBe(401);
  expect(await write(ONE, "heir")).toBe(401);
});

test("an operator that is revoked during an import can't import a new token", async () => {
  await create("heir", "operator");
  const { text } = (await site.ask(ONE, "root", "GET /api/v1/cluster/export")).body;
  await site.foundAnew();
  for (const host of NAMES) site.restartRouter(host);
  await create("ann", "operator");
  const [first, ...rest] = String(text).split("\n");
  const { export_id } = JSON.parse(first ?? "");
  const { readable: body, writable } = new TransformStream();
  const writer = writable.getWriter();
  const send = (lines: string) => void writer.write(new TextEncoder().encode(`${lines}\n`));
  const importing = site.fetch(TWO, "ann", `/api/v1/cluster/import?export_id=${export_id}`, {
    method: "POST",
    body,
    duplex: "half",
  } as RequestInit);
  // Send filler tokens first, so that the router checks the state machine version before the revocation. That
  // check performs a write, and a write after the revocation would reveal it to the router, whose token cache
  // must stay stale for this test.
  const filler = rest[0]?.replace(hashOf("heir"), hashOf("filler"));
  send([first, ...Array.from({ length: 256 }, () => filler)].join("\n"));
  await pass(1_000);
  await revoke("ann");
  send(rest[0] ?? "");
  void writer.close();
  expect((await site.group.time.outcome(importing)).status).toBe(401);
  expect(await write(ONE, "heir")).toBe(401);
});

test("a running router switches to the new cluster's tokens after the cluster is recreated", async () => {
  await create("ann");
  await create("ben");
  expect(await write(TWO, "ann")).toBe(200);
  await site.foundAnew();
  await create("cy");
  expect(await write(TWO, "cy")).toBe(200);
  expect(await write(TWO, "ann")).toBe(401);
});

test("invalid token requests are rejected with a reason, and change nothing", async () => {
  const sha256 = hashOf("x");
  for (const [name, body, reason] of [
    ["a%20b", { sha256, role: "viewer" }, "letters"],
    ["a", { sha256: "secret", role: "viewer" }, "hex digits"],
    ["a", { sha256, role: "admin" }, "must be one of"],
    ["a", { sha256, role: "prover", circuit: ["x"] }, "circuit"],
    ["a", { sha256, role: "prover", circuits: [] }, "circuits"],
    ["a", { sha256, role: "prover", expires: "2020-01-01T00:00:00Z" }, "must be in the future"],
    ["a", { sha256 }, "needs a role"],
  ] as const) {
    const response = await site.ask(ONE, "root", `PUT /api/v1/tokens/${name}`, body);
    expect([response.status, response.body.detail]).toEqual([400, expect.stringContaining(reason)]);
  }
  expect(await write(ONE, "x")).toBe(401);
});

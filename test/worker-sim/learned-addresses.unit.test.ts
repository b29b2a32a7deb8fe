/**
 * Tests how a pool learns and fails over to other hosts' addresses, and which of them receive its token. The
 * hosts here are small local mocks, while test/hosts uses real ones.
 */
import { once } from "node:events";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import type { ClusterView } from "../../src/api/members.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { AddressBook } from "../../worker-sim/pool/connection/address-book.ts";
import { type ConnectOptions, connect, pace } from "../../worker-sim/pool/connection/connect.ts";

// Shorten the backoff, because these tests check where a pool retries, not when.
vi.mock(import("../../src/client/backoff.ts"), async (original) => ({
  ...(await original()),
  backoff: () => 20,
}));

const USUAL = { ...pace };
const NEVER = 3_600_000;
const PATIENT = { timeout: 20_000 };
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "troika-learned-"));
  Object.assign(pace, { learn_ms: NEVER, review_ms: NEVER, probe_ms: NEVER });
});
afterEach(() => {
  vi.useRealTimers();
  Object.assign(pace, USUAL);
  rmSync(directory, { recursive: true, force: true });
});

type Member = ClusterView["members"][number];

function member(number: number, more: Partial<Member>): Member {
  return {
    ...{ node_id: `coordinator-${number}`, address: `https://10.0.0.${number}:9443`, incarnation: "a" },
    ...{ role: "follower", region: null, match_index: 1, last_contact_ms_ago: 1, reachable: true },
    ...more,
  };
}

async function startHost() {
  const host = {
    url: "",
    /** Hosts of release 0.8.0 do not report their name. */
    name: undefined as string | undefined,
    founding_id: "first",
    state: "serves" as "serves" | "down" | "cut-off" | "refuses" | "lacks-token",
    members: [] as Member[],
    requests: 0,
    /** The paths of the requests that included the token. */
    trusted: [] as string[],
  };
  function note({ headers, url = "" }: IncomingMessage): void {
    host.requests++;
    if (headers.authorization !== undefined) host.trusted.push(url);
  }
  const server = createServer((request, response) => {
    const { founding_id, state, members, url, name } = host;
    if (state === "down") return void request.socket.destroy();
    note(request);
    const respond = (status: number, body: object) =>
      void response.writeHead(status).end(JSON.stringify(body));
    if (request.url === "/health")
      return respond(200, {
        status: state === "cut-off" ? "unhealthy" : "healthy",
        raft: { founding_id },
        host: name,
      });
    if (state === "cut-off") return respond(503, { code: "no-leader", retryable: true });
    if (state === "lacks-token") return respond(401, { code: "unauthorized", retryable: false });
    if (state === "refuses") return respond(404, { code: "worker-unknown", retryable: false });
    respond(200, { request_id: url, members, leases: [], founding_id });
  });
  server.on("upgrade", (request, socket) => {
    if (host.state !== "down") note(request);
    socket.destroy();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  host.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return host;
}

async function startCluster() {
  const hosts = await Promise.all([startHost(), startHost()]);
  for (const host of hosts) host.members = hosts.map(({ url }, at) => member(at + 1, { client_urls: [url] }));
  return hosts;
}

async function startPool(url: string, more: Partial<ConnectOptions> = {}) {
  const stop = new AbortController();
  const { signal } = stop;
  onTestFinished(() => stop.abort());
  const lines: string[] = [];
  const log = (message: string) => void lines.push(message);
  const client = await connect({ url, token: "secret" }, { worker_id: "w", directory, log, signal, ...more });
  return {
    lines,
    client,
    listen: () => client.workers.hints("w", "b", signal),
    /** Sends a heartbeat, and resolves with the URL of the host that responded, or with the error code. */
    beat: () =>
      client.workers.heartbeat("w", { boot_id: "b", leases: [] }, { retry_for_ms: 0 }).then(
        ({ request_id }) => request_id,
        (error) => error.code,
      ),
    logged: (text: string) => expect.poll(() => lines.join("\n"), PATIENT).toContain(text),
  };
}

async function startLearned() {
  const [first, second] = await startCluster();
  const pool = await startPool(first.url);
  await pool.logged("learned addresses");
  await pool.logged("checked addresses");
  return { first, second, pool, file: join(directory, readdirSync(directory)[0] ?? "") };
}

test.each(["down", "cut-off"] as const)(
  "a pool fails over from a configured host that is %s, and switches back when it recovers",
  async (state) => {
    pace.review_ms = 20;
    const { first, second, pool } = await startLearned();
    expect(await pool.beat()).toBe(first.url);
    expect(second.trusted).toEqual([]);
    first.state = state;
    expect(await pool.beat()).toBe(second.url);
    first.state = "serves";
    await pool.logged("using its configured addresses again");
    expect(await pool.beat()).toBe(first.url);
  },
);

test("a 401 from a configured host is final, but a 401 from a learned host triggers failover", async () => {
  const hosts = await Promise.all([startHost(), startHost(), startHost()]);
  const [first, second, third] = hosts;
  first.members = hosts.map(({ url }, at) => member(at + 1, { client_urls: [url] }));
  const pool = await startPool(first.url);
  await pool.logged("learned addresses");
  const beat = (retryForMs: number) =>
    pool.client.workers.heartbeat("w", { boot_id: "b", leases: [] }, { retry_for_ms: retryForMs });
  for (const host of hosts) host.state = "lacks-token";
  await expect(beat(0)).rejects.toMatchObject({ code: "unauthorized", retryable: false });
  first.state = "down";
  await expect(beat(0)).rejects.toMatchObject({ retryable: true });
  for (const accepting of [second, third]) {
    for (const host of [second, third]) host.state = host === accepting ? "serves" : "lacks-token";
    expect((await beat(20_000)).request_id).toBe(accepting.url);
  }
});

test("an API error doesn't trigger failover, and configured addresses are tried before learned ones", async () => {
  const [[first, second], other] = await Promise.all([startCluster(), startHost()]);
  other.members = first.members;
  const pool = await startPool(`${first.url},${other.url}`);
  await pool.logged("learned addresses");
  first.state = "down";
  expect(await pool.beat()).toBe(other.url);
  other.state = "refuses";
  expect(await pool.beat()).toBe("worker-unknown");
  expect(second.trusted).toEqual([]);
});

test("a pool never sends its token to a learned address that now belongs to a different cluster", async () => {
  const { first, second, pool } = await startLearned();
  first.state = "down";
  second.founding_id = "restored";
  expect(await pool.beat()).toBe("unreachable");
  await pool.logged("won't send them its token. If the cluster was restored, set TROIKA_URL");
  const asked = second.requests;
  pool.listen();
  await expect.poll(() => second.requests, PATIENT).toBeGreaterThan(asked + 1);
  expect(second.trusted).toEqual([]);
});

test("the socket also fails over to a learned address", async () => {
  const { first, second, pool } = await startLearned();
  first.state = "down";
  pool.listen();
  await expect.poll(() => second.trusted.join(), PATIENT).toContain("/hints");
});

test.each(["it has failed", "much time has passed"])(
  "a learned address is checked again after %s",
  async (why) => {
    const { first, second, pool } = await startLearned();
    first.state = "down";
    expect(await pool.beat()).toBe(second.url);
    if (why === "it has failed") {
      second.state = "down";
      expect(await pool.beat()).toBe("unreachable");
      await pool.logged(
        "no configured or learned address responds. If the cluster has moved, set TROIKA_URL",
      );
    } else vi.setSystemTime(Date.now() + 60_000);
    Object.assign(second, { state: "serves", founding_id: "older", trusted: [] });
    expect(await pool.beat()).toBe("unreachable");
    expect(second.trusted).toEqual([]);
  },
);

test.each(["serves", "cut-off"] as const)(
  "a pool discards its learned addresses when a configured host (%s) reports a new cluster identity",
  async (state) => {
    const { first, second, pool } = await startLearned();
    Object.assign(first, { state, founding_id: "restored" });
    await pool.beat();
    first.state = "down";
    expect(await pool.beat()).toBe("unreachable");
    await expect.poll(() => readdirSync(directory), PATIENT).toEqual([]);
    expect(second.trusted).toEqual([]);
  },
);

test("a learned address that has failed is checked again, even if another one has responded since", async () => {
  const [[first, second], third] = await Promise.all([startCluster(), startHost()]);
  first.members.push(member(3, { client_urls: [third.url] }));
  const pool = await startPool(first.url);
  await pool.logged("learned addresses");
  first.state = "down";
  const [used, other] = (await pool.beat()) === second.url ? [second, third] : [third, second];
  used.state = "down";
  expect(await pool.beat()).toBe(other.url);
  Object.assign(used, { state: "serves", founding_id: "older", trusted: [] });
  other.state = "down";
  expect(await pool.beat()).toBe("unreachable");
  expect(used.trusted).toEqual([]);
});

test("a restarted pool remembers learned addresses, unless its configured ones changed or learning is off", async () => {
  const { first, second } = await startLearned();
  first.state = "down";
  expect(await (await startPool(`${first.url}/other`)).beat()).toBe("unreachable");
  expect(await (await startPool(first.url, { learn_addresses: false })).beat()).toBe("unreachable");
  expect(second.trusted).toEqual([]);
  expect(await (await startPool(first.url)).beat()).toBe(second.url);
});

test.each<[string, (file: string) => void]>([
  ["is cut", (file) => writeFileSync(file, readFileSync(file).subarray(0, 30))],
  ["has another format", (file) => writeFileSync(file, '{"members":7}')],
  ["others can change", (file) => chmodSync(file, 0o666)],
])("an address file that %s is ignored and replaced", async (_, damage) => {
  const { first, second, file } = await startLearned();
  damage(file);
  first.state = "down";
  const pool = await startPool(first.url);
  expect(await pool.beat()).toBe("unreachable");
  await pool.logged("ignoring the file");
  first.state = "serves";
  await expect.poll(() => pool.lines, PATIENT).toContain("learned addresses");
  first.state = "down";
  expect(await (await startPool(first.url)).beat()).toBe(second.url);
});

test("a pool that can't write the address file warns, but still uses the learned addresses", async () => {
  const [first, second] = await startCluster();
  writeFileSync(join(directory, "file"), "");
  const pool = await startPool(first.url, { directory: join(directory, "file", "spool") });
  await pool.logged("Set SPOOL_DIR");
  first.state = "down";
  expect(await pool.beat()).toBe(second.url);
});

const ONE_HOST = "this pool can reach only one host";

test("a pool warns when it can reach only one of several hosts, and logs the recovery", async () => {
  pace.learn_ms = 20;
  const [first, second] = await startCluster();
  second.state = "down";
  const pool = await startPool(first.url);
  await pool.logged(ONE_HOST);
  second.state = "serves";
  const checks = () => pool.lines.filter((line) => line === "checked addresses");
  await expect.poll(checks, PATIENT).toHaveLength(2);
  expect(pool.lines.filter((line) => line.includes(ONE_HOST))).toHaveLength(1);
  expect(second.trusted).toEqual([]);
});

test.each([
  ["lead to the same host", { name: "coordinator-1" }, true],
  ["lead to different clusters", { name: "coordinator-2", founding_id: "older" }, true],
  ["lead to different hosts", { name: "coordinator-2" }, false],
])("a pool counts its reachable hosts correctly when its two addresses %s", async (_, difference, warns) => {
  const [first, second] = await startCluster();
  first.name = "coordinator-1";
  Object.assign(second, difference);
  const pool = await startPool(first.url);
  await pool.logged("checked addresses");
  expect(pool.lines.join().includes(ONE_HOST)).toBe(warns);
});

test("a pool with a single-server cluster warns about an unreachable address, but not about having only one host", async () => {
  const [server, mistyped] = await Promise.all([startHost(), startHost()]);
  server.members = [member(1, { client_urls: [server.url] })];
  mistyped.state = "down";
  const pool = await startPool(`${server.url},${mistyped.url}`);
  await pool.logged("checked addresses");
  expect(pool.lines.join()).toContain("some addresses in TROIKA_URL do not lead to the cluster");
  expect(pool.lines.join()).not.toContain(ONE_HOST);
});

test("on Cloudflare, a pool queries the members only once and stores no addresses", async () => {
  pace.learn_ms = 5;
  const host = await startHost();
  host.members = [member(1, { address: null }), member(2, { address: "REPLICA_2" })];
  await startPool(host.url);
  await expect.poll(() => host.trusted, PATIENT).not.toEqual([]);
  await sleep(200);
  expect([host.trusted, readdirSync(directory)]).toEqual([["/api/v1/cluster"], []]);
});

function bookFor(url: string) {
  const memory = { read: async () => undefined, write: async () => {} };
  const probe = async () => undefined;
  const book = new AddressBook({
    configured: [url],
    worker_id: "w",
    memory,
    learned: undefined,
    probe,
    log() {},
  });
  return async (...members: Member[]) => {
    await book.learn("first", members);
    return book.known.slice(1);
  };
}

test("a pool remembers the addresses of a host that is down, but not of one that has moved or been removed", async () => {
  const learn = bookFor("https://a");
  const named = (number: number) => member(number, { client_urls: [`https://name-${number}`] });
  await learn(named(2), named(3), named(4));
  const down = member(2, { client_url: "https://10.0.0.2" });
  const moved = member(3, { address: "https://10.0.1.3:9443", client_url: "https://10.0.1.3" });
  expect(await learn(down, moved)).toEqual(["https://name-2", "https://10.0.1.3"]);
});

test("a pool ignores addresses with a different scheme, a remote host's loopback addresses, and non-origin URLs", async () => {
  const clientUrls = [
    "http://b",
    "https://localhost:8443",
    "https://user:word@b",
    "https://b/path",
    "b",
    "https://c",
  ];
  expect(await bookFor("https://a")(member(2, { client_urls: clientUrls }))).toEqual(["https://c"]);
  const local = member(2, { client_urls: ["http://localhost:2", "https://localhost:3"] });
  expect(await bookFor("https://localhost:1")(local)).toEqual(["https://localhost:3"]);
});

test("a pool that reaches its cluster through a local tunnel learns no plain HTTP address of another machine", async () => {
  const learn = bookFor("http://localhost:1");
  expect(await learn(member(2, { client_urls: ["http://b", "http://localhost:2"] }))).toEqual([
    "http://localhost:2",
  ]);
});

test("LEARN_ADDRESSES accepts only on or off", () => {
  expect(readPoolConfiguration({ LEARN_ADDRESSES: "off" }).learn_addresses).toBe(false);
  expect(() => readPoolConfiguration({ LEARN_ADDRESSES: "no" })).toThrow("on or off");
});

/**
 * The client over real HTTP: errors are tested with a scripted server, everything else with a real cluster.
 */
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { makeCertificate } from "../../cli/local-cluster/certificate.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { circuits } from "../../src/proofs/built-in/index.ts";
import { type Cluster, eventually, followersOf, ready, startCluster } from "../cluster/harness.ts";
import { timed } from "../router/fake-group.ts";
import { errorOf, hangUp, respondWith, respondWithError, scriptedServer } from "./scripted-server.ts";

const accepted = respondWith(202, {
  success: true,
  task_id: "t",
  status: "pending",
  message: "",
  request_id: "r",
});

describe("with a scripted server, the client", () => {
  afterEach(() => {
    vi.useRealTimers();
    vi.restoreAllMocks();
  });

  it("switches to the next address when a connection is refused or a replica is stopped", async () => {
    const stopped = await scriptedServer(respondWithError(503, "replica-stopped", true));
    const good = await scriptedServer(accepted);
    const client = createClient({ urls: ["http://127.0.0.1:1", stopped.url, good.url] });
    await client.tasks.submitMerkle({ leaves: ["01"] });
    await client.tasks.submitMerkle({ leaves: ["02"] });
    expect([stopped.seen.length, good.seen.length]).toEqual([1, 2]);
  });

  it("accepts several addresses separated by commas", async () => {
    const good = await scriptedServer(respondWith(200, { items: [] }));
    const client = createClient({ url: `http://127.0.0.1:1/, ${good.url}/` });
    expect(await client.workers.list()).toEqual({ items: [] });
    expect(good.seen[0]?.path).toBe("/api/v1/workers");
  });

  it("retries a submission with the same idempotency key until it succeeds", async () => {
    const server = await scriptedServer(
      hangUp,
      respondWithError(504, "commit-outcome-unknown", true),
      respondWithError(503, "no-leader", true),
      accepted,
    );
    const submission = await createClient({ url: server.url }).tasks.submitMerkle({ leaves: ["01"] });
    expect(submission.task_id).toBe("t");
    const keys = server.seen.map(({ headers }) => headers["idempotency-key"]);
    expect(keys).toHaveLength(4);
    expect(new Set(keys).size).toBe(1);
    expect(keys[0]).toMatch(/^[0-9a-f-]{36}$/);
  });

  it.each<[string, (client: Client) => Promise<unknown>]>([
    ["events.append", ({ events }) => events.append({ Critical: { A: {} } })],
    ["tasks.submitMerkle", ({ tasks }) => tasks.submitMerkle({ leaves: ["01"] })],
    ["tasks.submit", ({ tasks }) => tasks.submit("range", {})],
    ["tasks.batch", ({ tasks }) => tasks.batch([])],
  ])("retries %s with the same idempotency key if the response was lost", async (_, call) => {
    const server = await scriptedServer(hangUp, respondWith(200, { task_id: "t", log_index: 1, items: [] }));
    await call(createClient({ url: server.url }));
    const keys = server.seen.map(({ headers }) => headers["idempotency-key"]);
    expect(keys).toEqual([expect.stringMatching(/^[0-9a-f-]{36}$/), keys[0]]);
  });

  it("retries a call whose response was truncated", async () => {
    const cutShort = (response: ServerResponse): void => {
      response.writeHead(202, { "content-type": "application/json", "content-length": "1000" });
      response.write('{"success":true,"task_id":"t"', () => hangUp(response));
    };
    const server = await scriptedServer(cutShort, accepted);
    const submission = await createClient({ url: server.url }).tasks.submitMerkle({ leaves: ["01"] });
    expect(submission.task_id).toBe("t");
    expect(server.seen).toHaveLength(2);
  });

  it("retries completions, which are idempotent", async () => {
    const server = await scriptedServer(
      respondWithError(504, "commit-outcome-unknown", true),
      respondWith(200, { status: "completed", task_id: "t", duplicate: true, leases: [], request_id: "r" }),
    );
    const done = await createClient({ url: server.url }).workers.complete("t.1", {
      worker_id: "w",
      proof: {},
      public_inputs: [],
    });
    expect(done.duplicate).toBe(true);
  });

  it.each([
    [422, "proof-invalid"],
    [409, "lease-superseded"],
    [404, "lease-unknown"],
    [401, "unauthorized"],
    [503, "not-configured"],
  ] as const)("throws a non-retryable %i %s immediately", async (status, code) => {
    const server = await scriptedServer(respondWithError(status, code, false));
    const call = createClient({ url: server.url }).workers.complete("t.1", {
      worker_id: "w",
      proof: {},
      public_inputs: [],
    });
    const error = await errorOf(call);
    expect(error).toMatchObject({
      status,
      code,
      retryable: false,
      request_id: "r-9",
      message: `it is ${code}`,
    });
    expect(server.seen).toHaveLength(1);
  });

  it("gives up after the time limit and throws the most specific error", async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
    const problem = { code: "no-leader", retryable: true, detail: "there is no leader" };
    let answered = 0;
    const client = createClient({
      urls: ["https://silent", "https://leaderless"],
      fetch: async (url) => {
        if (String(url).startsWith("https://silent")) throw new TypeError("fetch failed");
        answered++;
        return Response.json(problem, { status: 503, headers: { "retry-after": "1" } });
      },
    });
    const givenUp = errorOf(client.events.append({ Critical: { A: {} } }, { retry_for_ms: 400 }));
    const { result: error, ms } = await timed(givenUp);
    expect(error).toMatchObject({ code: "no-leader", retryable: true, retry_after_ms: 1_000 });
    expect(ms).toBeLessThanOrEqual(400);
    expect(answered).toBeGreaterThan(1);
  });

  it("throws `unreachable` if no address responds", async () => {
    const error = await errorOf(createClient({ url: "http://127.0.0.1:1" }).status(undefined));
    expect(error).toMatchObject({ code: "unreachable", status: 0, retryable: true });
  });

  it("explains why the connection failed, and how to fix it", async () => {
    const { key, certificate } = await makeCertificate(Date.now());
    const server = createServer({ key, cert: certificate }).listen(0, "127.0.0.1");
    onTestFinished(() => void server.close());
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    const messageOf = async (url: string, retryForMs = 0) => {
      const { message } = await errorOf(createClient({ url, retry_for_ms: retryForMs }).service());
      return message.replace(url, "URL");
    };
    // The client must not retry, because this process will never trust the certificate.
    expect(await messageOf(`https://127.0.0.1:${port}`, 600_000)).toMatch(
      /URL: .*unknown CA.*NODE_EXTRA_CA_CERTS/,
    );
    expect(await messageOf("https://127.0.0.1:2")).toContain("URL: the connection was refused");
    expect(await messageOf("https://troika.invalid")).toMatch(/URL: .*the host name/);
  });

  it("stops immediately when the caller aborts the call", async () => {
    const server = await scriptedServer(respondWithError(503, "no-leader", true));
    const controller = new AbortController();
    const call = createClient({ url: server.url }).tasks.list({ signal: controller.signal });
    setTimeout(() => controller.abort(new Error("enough")), 50);
    await expect(call).rejects.toThrow("enough");
  });

  it("waits for as long as an overloaded leader asks it to", async () => {
    const server = await scriptedServer(
      respondWithError(503, "overloaded", true, { "retry-after": "1" }),
      respondWith(200, { items: [] }),
    );
    const begun = Date.now();
    await createClient({ url: server.url }).tasks.list();
    expect(Date.now() - begun).toBeGreaterThanOrEqual(740);
  });

  it("reports the status and body of a response that isn't from Troika", async () => {
    const server = await scriptedServer((response) => {
      response.writeHead(502, { "content-type": "text/html" });
      response.end("<h1>Bad gateway</h1>");
    });
    const error = await errorOf(createClient({ url: server.url }).tasks.list({ retry_for_ms: 0 }));
    expect(error).toMatchObject({ code: "unexpected-answer", status: 502 });
    expect(error.message).toContain("Bad gateway");
  });

  it("sends its token with every call", async () => {
    const server = await scriptedServer(respondWith(200, { items: [] }));
    await createClient({ url: server.url, token: "secret" }).tasks.list();
    expect(server.seen[0]?.headers.authorization).toBe("Bearer secret");
  });

  it("cannot be created without an address", () => {
    expect(() => createClient({ url: " , " })).toThrow("`url` or `urls`");
  });
});

describe("on a real cluster, the client", () => {
  let cluster: Cluster;
  let client: Client;
  beforeAll(async () => {
    cluster = await startCluster();
    await ready(cluster);
    client = createClient({ url: cluster.url });
  });
  afterAll(() => cluster.stop());

  it("submits, reads, lists and waits", async () => {
    const { task_id, status } = await client.tasks.submitMerkle({ leaves: ["0x01", "0x02"], leaf_index: 1 });
    expect(status).toBe("pending");
    expect(await client.tasks.get(task_id)).toMatchObject({ task_id, status: "pending", circuit: "merkle" });
    expect((await client.tasks.list({ status: "pending" })).items.map((task) => task.task_id)).toContain(
      task_id,
    );
    // Use a zero timeout to avoid flakiness. A short nonzero timeout would fail with `unreachable` if the
    // response came two seconds late.
    expect(await client.tasks.wait(task_id, { timeout_ms: 0 })).toMatchObject({ status: "pending" });
    expect((await client.tasks.attempts(task_id)).items).toEqual([]);
    expect((await errorOf(client.tasks.proof(task_id))).code).toBe("proof-not-found");
  });

  it("registers a worker, pulls tasks and completes them", async () => {
    const vkHash = circuits.get("merkle")?.vk_hash ?? "";
    const workerId = "client-worker";
    const registered = await client.workers.register({
      worker_id: workerId,
      boot_id: "b1",
      max_concurrent_tasks: 1,
      circuits: [{ name: "merkle", vk_hash: vkHash }],
    });
    expect(registered).toMatchObject({ circuits: ["merkle"], leases: [] });
    expect(registered.heartbeat_interval_ms).toBe(registered.lease_ms / 3);
    await client.tasks.submitMerkle({ leaves: ["0x77"] });
    const [lease] = await client.workers.pull(workerId, { boot_id: "b1", max: 1 });
    expect.assert(lease !== undefined);
    expect(Object.keys(lease.input)).toEqual(["leaves", "leaf_index", "blinding", "context"]);
    expect(lease.public_inputs[2]).toBe(lease.input.context);
    const beat = await client.workers.heartbeat(workerId, {
      boot_id: "b1",
      leases: [{ lease_id: lease.lease_id }],
    });
    expect(beat).toMatchObject({
      leases: [{ lease_id: lease.lease_id, directive: "continue" }],
      missing: [],
    });
    const wrong = client.workers.complete(lease.lease_id, {
      worker_id: workerId,
      proof: { pi_a: [] },
      public_inputs: lease.public_inputs,
    });
    expect((await errorOf(wrong)).code).toBe("proof-invalid");
    await client.workers.drain(workerId);
    expect(await client.workers.get(workerId)).toMatchObject({ draining: true, leases: [] });
    expect(await client.workers.pull(workerId, { boot_id: "b1", max: 1 })).toEqual([]);
    await client.workers.remove(workerId);
    expect((await errorOf(client.workers.get(workerId))).code).toBe("worker-unknown");
  });

  it("appends events and lists them", async () => {
    const { seq = 0 } = await client.events.append({ Critical: { FromClient: { n: 1 } } });
    expect(seq).toBeGreaterThan(0);
    const { events, count } = await client.events.list({ after: seq - 1, limit: 1 });
    expect([events, count]).toEqual([[{ Critical: { FromClient: { n: 1 } } }], 1]);
  });

  it("puts operations and reads them at a single replica", async () => {
    const put = () => client.operations.put("client-op", { type: "add", payload: { n: 1 } });
    const first = await put();
    expect(first).toMatchObject({ state: "COMMITTED", committed: true });
    expect((await put()).log_index).toBe(first.log_index);
    const other = client.operations.put("client-op", { type: "add", payload: { n: 2 } });
    expect((await errorOf(other)).status).toBe(422);
    const own = createClient({ url: `${cluster.url}/replicas/coordinator-2` });
    expect(await own.operations.get("client-op")).toMatchObject({ type: "add", payload: { n: 1 } });
  });

  it("lists circuits and verifies a proof", async () => {
    const { items } = await client.circuits.list();
    expect(items.map(({ name }) => name)).toEqual([...circuits.keys()]);
    const { verifying_key } = await client.circuits.get("range");
    expect(verifying_key).toEqual(circuits.get("range")?.verifying_key);
    const check = { circuit: "merkle", proof: {}, public_inputs: ["1", "2", "3"] };
    expect(await client.circuits.verify(check)).toMatchObject({ valid: false, reason: expect.any(String) });
  });

  it("shows the members and transfers leadership", async () => {
    const { leader, members } = await client.cluster.get();
    expect(members).toHaveLength(3);
    const to = members.find(({ node_id }) => node_id !== leader)?.node_id;
    expect.assert(to !== undefined);
    expect((await client.cluster.transferLeadership(to)).leader).toBe(to);
    expect((await errorOf(client.cluster.promote("coordinator-9"))).code).toBe("member-unknown");
    expect((await client.service()).service).toBe("troika");
  });

  it("reads health, status, readiness and metrics, and stops a replica", async () => {
    await eventually("it is healthy", async () => (await client.health()).status === "healthy");
    await eventually("it is ready", () => client.ready());
    expect(await client.metrics()).toContain("coordinator_workers_total");
    const [other = ""] = await followersOf(cluster);
    expect(await client.status(other)).toMatchObject({ node_id: other, is_leader: false });
    await client.fault(other, "stop");
    expect((await errorOf(client.health(other))).code).toBe("replica-stopped");
    await client.fault(other, "start");
    expect((await client.health(other, { retry_for_ms: 5_000 })).coordinator_id).toBe(other);
  });
});

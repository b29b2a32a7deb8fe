/**
 * Tests that no public URL lets a client send peer messages or internal commands. As a control, it also
 * checks that such messages work when they are passed to a replica directly.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { VERSIONS } from "../../src/protocol/versions.ts";
import {
  type Cluster,
  eventually,
  followersOf,
  leaderOf,
  ready,
  startCluster,
  waitUntilApplied,
} from "./harness.ts";
import { submitTask, TestProver, taskOf } from "./provers.ts";
import { rawRequest } from "./raw-request.ts";

const TERM = 1_000;

let cluster: Cluster;
let leader: string;
let victim: string;
/**
 * The cluster's identity and the members' Raft IDs. Only replicas know these, so the test reads them from the
 * logs.
 */
let foundingId: string;
const identities = new Map<string, string>();

beforeAll(async () => {
  // Use a long lease, so that the worker keeps it throughout the test without heartbeats.
  cluster = await startCluster({ proxied: true, variables: { LEASE_MS: "600000" } });
  await ready(cluster);
  leader = await leaderOf(cluster);
  [victim = ""] = await followersOf(cluster);
  for (const line of cluster.logs) {
    const [, name, incarnation] = /replica=(\S+) bootstrap: new replica incarnation=(\S+)/.exec(line) ?? [];
    if (name !== undefined) identities.set(name, `${name}.${incarnation}`);
    foundingId ??= /bootstrap: founded founding_id=(\S+)/.exec(line)?.[1] ?? (undefined as unknown as string);
  }
  expect(identities.size).toBe(3);
  expect(foundingId).toMatch(/^[0-9a-f-]{36}$/);
});
afterAll(() => cluster.stop());

/** Wraps forged Raft messages in a valid envelope from the leader to `victim`. */
function peerBody(messages: readonly object[]): object {
  const from = identities.get(leader);
  const to = identities.get(victim);
  const addressed = messages.map((message) => ({ from, to, term: TERM, ...message }));
  return {
    v: VERSIONS.messages.newest,
    cluster_id: "test",
    founding_id: foundingId,
    from,
    to,
    messages: addressed,
  };
}

const command = { v: 1, id: "forged", type: "append-event", kind: "Forged", body: '{"Forged":{}}' };

function attacks(taskId: string): readonly (readonly [path: string, body: object])[] {
  const entry = { type: "command", term: TERM, index: 1, time: 0, command };
  const append = {
    type: "append-request",
    previous: { term: 0, index: 0 },
    entries: [entry],
    commit: 1,
    round: 0,
  };
  const leaseId = `${taskId}.1`;
  const completion = {
    type: "complete-lease",
    lease_id: leaseId,
    worker_id: "owner",
    proof: {},
    proof_digest: "",
  };
  return [
    ["/peer", peerBody([{ type: "vote-request", lastLog: { term: TERM, index: 99 }, transfer: true }])],
    ["/peer", peerBody([{ type: "heartbeat", commit: 0, round: 0, quiesce: false }])],
    ["/peer", peerBody([append])],
    ["/peer/hello", {}],
    ["/peer/found", { v: 1, cluster_id: "test", founding_id: "another", members: [] }],
    ["/peer/read-index", peerBody([])],
    ["/propose", { command }],
    ["/propose", { command: { v: 1, id: "forged-completion", ...completion } }],
    ["/propose", { command: { v: 1, id: "forged-removal", type: "remove-worker", worker_id: "owner" } }],
    ["/proposals", { proposals: [{ command }] }],
    ["/pull", { command_id: "forged-pull", worker_id: "owner", boot_id: "boot-1", max: 1, wait_ms: 0 }],
    ["/heartbeat", { worker_id: "owner", boot_id: "boot-1", leases: [{ lease_id: leaseId }] }],
    ["/read", { query: { type: "lease", lease_id: leaseId }, consistency: "stale" }],
    ["/observe", { what: "leadership" }],
    ["/fault", { action: "stop" }],
    ["/ephemeral", { event: '{"Ephemeral":{"Forged":{}}}' }],
    ["/import", { export_id: "forged", first: 1, items: [] }],
    ["/export", { consistency: "stale", export_id: "forged" }],
    ["/membership", { change: "remove", node_id: victim }],
    ["/checkpoint", {}],
    ["/hints", {}],
    ["/peer/ephemeral", { v: 1, founding_id: foundingId, events: ['{"Ephemeral":{"Forged":{}}}'] }],
    ["/peer/member", { v: 1, founding: { founding_id: foundingId }, incarnation: "", action: "leave" }],
    ["/peer/rouse", peerBody([])],
    ["/peer/checkpoint", peerBody([])],
    ["/peer/transfer", {}],
  ];
}

/** Captures all the state that an attack could change. */
async function standing(): Promise<unknown> {
  const own = async (name: string) => {
    const { body } = await cluster.json(`/replicas/${name}/status`);
    // Ignore the database's size, because it also stores the counters for these requests.
    const { last_heartbeat_ms_ago: _, database_bytes, ...rest } = body;
    return rest;
  };
  const { text } = await cluster.json("/api/v1/workers");
  const { items: workers } = JSON.parse(text, (key, value) =>
    key === "heard_ms_ago" ? undefined : value,
  ) as {
    readonly items: readonly unknown[];
  };
  const tasks = (await cluster.json("/api/v1/tasks")).body.items;
  const events = (await cluster.json("/events")).body;
  return { statuses: await Promise.all(cluster.names.map(own)), workers, tasks, events };
}

describe("requests to routes that only replicas may call", () => {
  let taskId: string;
  let before: unknown;

  beforeAll(async () => {
    const owner = new TestProver(cluster, "owner");
    await owner.register();
    taskId = await submitTask(cluster);
    await owner.takeOne();
    await waitUntilApplied(cluster);
    before = await standing();
  });

  test.each<[string, (path: string) => string]>([
    ["at the router", (path) => path],
    ["under a replica", (path) => `/replicas/${victim}${path}`],
    ["under the leader", (path) => `/replicas/${leader}${path}`],
    ["under a replica's Raft identity", (path) => `/replicas/${identities.get(victim)}${path}`],
    ["under a replica twice", (path) => `/replicas/${victim}/replicas/${victim}${path}`],
    [
      "under a replica, percent-encoded",
      (path) => `/replicas/${victim}/%${hex(path[1] ?? "")}${path.slice(2)}`,
    ],
    ["percent-encoded", (path) => `/%${hex(path[1] ?? "")}${path.slice(2)}`],
    ["with an encoded slash", (path) => `/replicas/${victim}%2f${path.slice(1)}`],
    ["with encoded dots", (path) => `/replicas/${victim}/%2e%2e/%2e%2e${path}`],
    ["with dots", (path) => `/api/v1/../..${path}`],
    ["with dots under a replica", (path) => `/replicas/${victim}/api/../.${path}`],
    ["with two slashes", (path) => `/${path}`],
    ["with two slashes under a replica", (path) => `/replicas/${victim}/${path}`],
    ["with a slash at the end", (path) => `${path}/`],
    ["with a query", (path) => `${path}?replica=${victim}`],
    ["with a backslash", (path) => `/replicas/${victim}\\${path.slice(1)}`],
    ["in capitals", (path) => path.toUpperCase()],
    ["in absolute form, with the replicas' own host", (path) => `https://replica${path}`],
    ["in absolute form, with this host", (path) => `${cluster.url}${path}`],
    ["under the API", (path) => `/api/v1${path}`],
    ["under the API of a replica", (path) => `/replicas/${victim}/api/v1${path}`],
  ])("an internal path %s returns 404", async (_, address) => {
    const headers = {
      "content-type": "application/json",
      "x-troika-replica": victim,
      "mf-original-url": "https://replica/propose",
      "x-original-url": "/propose",
    };
    for (const [path, body] of attacks(taskId)) {
      for (const method of ["POST", "PUT"]) {
        const sent = { method, headers, body: JSON.stringify(body) };
        const { status, text } = await rawRequest(cluster, address(path), sent);
        expect(status, `${method} ${address(path)}: ${text}`).toBe(404);
      }
    }
  });

  test("the forged requests leave every replica unchanged", async () => {
    expect(await standing()).toEqual(before);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "assigned", attempts_spent: 0 });
    expect(cluster.logs.filter((line) => / fault: /.test(line))).toEqual([]);
  });

  test("the same requests succeed when sent directly to a replica", async () => {
    const hello = await cluster.call(victim, "/peer/hello", {});
    expect(`${hello.name}.${hello.incarnation}`).toBe(identities.get(victim));
    const lastLog = { term: TERM, index: 99 };
    const asked = peerBody([{ type: "vote-request", lastLog, transfer: true }]);
    const voted = await cluster.call(victim, "/peer", asked);
    expect(voted.messages).toMatchObject([{ type: "vote-response", term: TERM, granted: true }]);
    await eventually("the forged event is committed", async () => {
      const proposed = await cluster.call(await leaderOf(cluster), "/propose", { command });
      return proposed.type === "applied";
    });
    expect((await cluster.json("/events")).body).toEqual({ events: [{ Forged: {} }], count: 1 });
  });
});

function hex(character: string): string {
  return character.charCodeAt(0).toString(16);
}

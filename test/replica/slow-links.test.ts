/**
 * Tests hosts on low-bandwidth and high-latency links, in virtual time. The simulated link only delays large
 * payloads. It drops no packets, and small calls never queue behind large ones. For real TCP, run
 * `npm run trial -- slow-links`.
 */
import { createHash } from "node:crypto";
import { afterEach, describe, expect, test, vi } from "vitest";
import type { ClusterView } from "../../src/api/members.ts";
import { createClient } from "../../src/client/index.ts";
import { RemoteReplica } from "../../src/protocol/remote-replica.ts";
import { routerTransport } from "../../src/router/cluster-client/transport.ts";
import { route } from "../../src/router/router.ts";
import { sleep } from "../../src/runtime/timers.ts";
import { EVENT, Group, NAMES } from "./harness.ts";
import type { Call } from "./platform.ts";
import { RoutingClient } from "./routing-client.ts";

const LARGE = { input: { data: "x".repeat(1_000_000) } };
const isLarge = (text: string): boolean => text.length > 100_000;

let group: Group;
let routers = 0;
afterEach(() => {
  group.release();
  vi.restoreAllMocks();
});

async function hosts(PROFILE: string, variables = {}): Promise<void> {
  // Hash synchronously. WebCrypto uses another thread, and virtual time would race ahead while we waited for
  // it.
  vi.spyOn(crypto.subtle, "digest").mockImplementation(async (algorithm, data) => {
    const bytes = ArrayBuffer.isView(data) ? (data as Uint8Array) : new Uint8Array(data);
    return new Uint8Array(createHash(String(algorithm)).update(bytes).digest()).buffer;
  });
  group = await Group.founded({ onHosts: true, variables: { PROFILE, SLEEP_AFTER_MS: "0", ...variables } });
}

/**
 * Simulates a low-bandwidth link, on which a large call takes `transferMs` and is dropped if the caller
 * aborts first. Returns an array that collects the large calls.
 */
function thinLine(transferMs: number, roundTripMs = 20): readonly Call[] {
  const { platform, time } = group;
  const large: Call[] = [];
  platform.latency = () => roundTripMs / 2;
  platform.fate = (call) => {
    if (!isLarge(call.text)) return "arrives";
    large.push(call);
    time.arrive(transferMs, call.to, () => {
      if (!call.signal?.aborted) void call.deliver().then(() => call.answer());
    });
    return "kept";
  };
  return large;
}

/**
 * Creates a client, without retries, for this host's router. Large responses from other hosts take
 * `responseMs` to arrive.
 */
function clientAt(host: string, responseMs = 0) {
  const network = {
    async fetch(url: string, { body }: { readonly body?: string }): Promise<Response> {
      const { hostname, pathname } = new URL(url);
      const text = (await group.platform.ask(hostname, pathname.replace("/ask", ""), body ?? "")) ?? "";
      const response = new Response(null, { headers: { "content-length": String(text.length) } });
      return Object.assign(response, { text: () => sleep(isLarge(text) ? responseMs : 0).then(() => text) });
    },
  };
  const access = { network, hosts: { own: host, keyOf: () => "key" } };
  const transport = () => routerTransport((name) => new RemoteReplica(access, name, `https://${name}`));
  const PEERS = NAMES.map((name, at) => `${name}=https://localhost:${at + 1}`).join(",");
  const env = { CLUSTER_ID: `router-${++routers}`, HOST_REPLICA: host, PEERS };
  const send: typeof fetch = (url, init) =>
    new Promise((resolve, reject) => {
      init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
      route(new Request(url, init), { env, pages: { viewer: "", dashboard: {} }, transport }).then(
        resolve,
        reject,
      );
    });
  return createClient({ url: "http://localhost", fetch: send, retry_for_ms: 0 });
}

const within = <Value>(ms: number, promise: Promise<Value>) => group.time.outcome(promise, ms);
const register = () =>
  within(
    1_000,
    clientAt(group.leader).circuits.put("large", { system: "sp1", program_vkey: `0x00${"b".repeat(62)}` }),
  );

describe("on a low-bandwidth link", () => {
  test.each([
    ["geo", 300, 4_000],
    ["geo", 300, 16_000],
    ["balanced", 20, 4_000],
  ])(
    "a large task is sent only once and accepted (%s profile, %s ms round trips, %s ms transfer)",
    async (profile, roundTripMs, transferMs) => {
      await hosts(profile);
      await register();
      const { leader, seen, time } = group;
      const { term } = seen;
      const large = thinLine(transferMs, roundTripMs);
      const accepted = clientAt(leader).tasks.submit("large", LARGE);
      await time.until("the transfer", 1_000, () => large.length > 0);
      const other = group.propose(EVENT);
      const [task, event] = await within(transferMs + 3 * roundTripMs, Promise.all([accepted, other]));
      expect([task.status, event.type]).toEqual(["pending", "applied"]);
      expect(large.map(({ to }) => to).sort()).toEqual(group.followers);
      expect(seen.term).toBe(term);
    },
  );

  test("all replicas stay healthy while a large entry is in transit", async () => {
    await hosts("balanced");
    await register();
    thinLine(8_000);
    void clientAt(group.leader).tasks.submit("large", LARGE);
    await group.time.pass(7_000);
    for (const name of NAMES)
      expect(await new RoutingClient(group).observe(name, "health")).toMatchObject({ status: "healthy" });
    await group.time.pass(2_000);
  });

  test("replicas stop reporting healthy if heartbeats get through but a large entry never does", async () => {
    await hosts("balanced");
    await register();
    group.platform.fate = ({ text }) => (isLarge(text) ? "kept" : "arrives");
    void clientAt(group.leader)
      .tasks.submit("large", LARGE)
      .catch(() => {});
    await group.time.pass(30_000);
    for (const name of NAMES)
      expect(await new RoutingClient(group).observe(name, "health")).not.toMatchObject({ status: "healthy" });
  });

  test("heartbeats are sent twice only while a large entry is in transit", async () => {
    await hosts("geo");
    await register();
    thinLine(4_000);
    const [follower] = group.followers;
    void clientAt(group.leader).tasks.submit("large", LARGE);
    const heartbeatsIn3s = async (): Promise<number> => {
      let count = 0;
      group.platform.watch = (call) => {
        if (call.to === follower && call.carries("heartbeat")) count++;
      };
      await group.time.pass(3_000);
      return count;
    };
    await group.time.pass(500);
    expect(await heartbeatsIn3s()).toBe(20);
    await group.time.pass(2_000);
    expect(await heartbeatsIn3s()).toBe(10);
  });

  test("a transfer to an unresponsive follower is aborted after the usual one-second timeout", async () => {
    await hosts("balanced");
    await register();
    const { platform, time } = group;
    const [follower] = group.followers;
    const large = thinLine(8_000);
    void clientAt(group.leader).tasks.submit("large", LARGE);
    await time.pass(3_000);
    const { fate } = platform;
    platform.fate = (call) => ([call.to, call.from.name].includes(follower) ? "kept" : fate(call));
    const transfer = large.find(({ to }) => to === follower);
    expect(transfer?.signal?.aborted).toBe(false);
    await time.pass(1_050);
    expect(transfer?.signal?.aborted).toBe(true);
    await time.pass(5_000);
  });

  test("a lost large call is retried, even though heartbeats keep arriving", async () => {
    await hosts("balanced");
    await register();
    const { platform, time } = group;
    platform.fate = ({ text }) => (isLarge(text) ? "kept" : "arrives");
    void clientAt(group.leader)
      .tasks.submit("large", LARGE)
      .catch(() => {});
    await time.pass(1_000);
    platform.fate = () => "arrives";
    expect(await within(25_000, group.propose(EVENT))).toMatchObject({ type: "applied" });
  });

  test("a leader that stops responding during a transfer is replaced within the election timeout", async () => {
    await hosts("balanced");
    await register();
    const { platform, time, leader, seen } = group;
    thinLine(8_000, 2);
    void clientAt(leader)
      .tasks.submit("large", LARGE)
      .catch(() => {});
    await time.pass(3_000);
    platform.fate = ({ from, to }) => ([to, from.name].includes(leader) ? "kept" : "arrives");
    await time.until("a new leader", 450, () => ![leader, undefined].includes(seen.leader));
  });

  test("a worker gets a large task through a follower's host", async () => {
    await hosts("balanced");
    const { vk_hash } = await register();
    const { tasks, workers } = clientAt(group.followers[0], 7_000);
    const worker = {
      worker_id: "w",
      boot_id: "b",
      max_concurrent_tasks: 1,
      circuits: [{ name: "large", vk_hash }],
    };
    await within(1_000, tasks.submit("large", LARGE));
    await within(1_000, workers.register(worker));
    expect(await within(8_000, workers.pull("w", { boot_id: "b", max: 1 }))).toHaveLength(1);
  });

  test("a snapshot is installed even if each chunk takes 8 s", async () => {
    await hosts("balanced", { CHECKPOINT_ENTRIES: "10", MAX_LOG_ENTRIES: "20", LOG_TAIL_ENTRIES: "0" });
    const { platform, time } = group;
    const [follower] = group.followers;
    await group.fault(follower, "stop");
    for (let events = 0; events < 60; events++) await group.apply(EVENT);
    await time.pass(5_000);
    platform.latencyOfAnswer = ({ path }) => (path === "/peer/transfer" ? 8_000 : 1);
    await group.fault(follower, "start");
    await time.until("the snapshot", 90_000, () =>
      group.logs.some((line) => line.includes("snapshot: installed")),
    );
  });
});

describe("on high-latency links", () => {
  async function warningsAt(roundTripMs: number): Promise<ClusterView["warnings"]> {
    group.platform.latency = () => roundTripMs / 2;
    await group.time.pass(40_000);
    const { warnings } = await within(5_000, clientAt(NAMES[0]).cluster.get());
    return warnings.filter((warning) => warning.includes("round trip"));
  }
  const logged = () => group.logs.filter((line) => line.includes("a round trip from"));

  test.each([
    ["balanced", 320, "takes 320 ms, but the timeouts allow 200 ms: set PROFILE=geo on every host"],
    ["balanced", 900, "takes 900 ms, but the timeouts allow 200 ms: set PROFILE=geo on every host"],
    ["geo", 2_000, "takes 2000 ms, but the timeouts allow 1000 ms: even PROFILE=geo allows only 1000 ms"],
  ])(
    "hosts warn about the latency and give advice on PROFILE (%s profile, %s ms round trips)",
    async (profile, ms, remedy) => {
      await hosts(profile);
      expect(await warningsAt(ms)).toEqual([expect.stringContaining(remedy)]);
      expect(logged()).toEqual(NAMES.map(() => expect.stringContaining(remedy)));
      expect(await warningsAt(20)).toEqual([]);
    },
  );

  test.each([
    ["balanced", 200],
    ["cloudflare", 660],
    ["geo", 1_000],
  ])("failover works without a latency warning (%s profile, %s ms round trips)", async (profile, ms) => {
    await hosts(profile);
    expect(await warningsAt(ms)).toEqual([]);
    const { platform, time, seen, leader } = group;
    const { commit } = seen;
    platform.fate = ({ from, to }) => ([to, from.name].includes(leader) ? "kept" : "arrives");
    await time.until("a new leader", 20 * ms, () => seen.leader !== leader && seen.commit > commit);
    const { term } = seen;
    await time.pass(20_000);
    expect([seen.term, logged()]).toEqual([term, []]);
  });

  test("a distant follower still receives entries under a heavy read load", async () => {
    await hosts("geo");
    const { platform, time, leader } = group;
    const [distant] = group.followers;
    platform.latency = ({ from, to }) => ([to, from.name].includes(distant) ? 300 : 1);
    const readFor = async (ms: number): Promise<void> => {
      for (let passed = 0; passed < ms; passed += 5) {
        void group.read(leader);
        await time.pass(5);
      }
    };
    await readFor(1_000);
    let appends = 0;
    platform.watch = (call) => {
      if (call.to === distant && call.carries("append-request")) appends++;
    };
    void group.propose(EVENT);
    await readFor(1_000);
    expect(appends).toBeGreaterThan(0);
    await time.pass(1_000);
  });

  test("a paused host does not trigger a latency warning", async () => {
    await hosts("balanced");
    for (let pauses = 0; pauses < 3; pauses++) {
      group.time.stall(3_000, group.followers[0]);
      await group.time.pass(9_000);
    }
    expect(logged()).toEqual([]);
  });
});

/** Tests idle clusters: that they use no resources, and which events do and don't wake them. */
import { afterEach, describe, expect, test } from "vitest";
import type { PeerBody } from "../../src/protocol/codec.ts";
import { taskOf } from "../state-machine/machine.ts";
import { EVENT, Group, NAMES } from "./harness.ts";
import type { Call } from "./platform.ts";

const SLEEP_AFTER_MS = 1_000;
const LEASE_MS = 4_000;
const DETECTION_MS = 3_000;
const HOUR = 3_600_000;
let group: Group;

afterEach(() => group.release());

async function startGroup(variables: Readonly<Record<string, string>> = {}): Promise<void> {
  group = await Group.founded({
    variables: {
      SLEEP_AFTER_MS: String(SLEEP_AFTER_MS),
      LEASE_MS: String(LEASE_MS),
      PARTITION_DETECTION_MS: String(DETECTION_MS),
      BENCH: "on",
      ...variables,
    },
  });
}

/** Starts a group and waits until it is idle. */
async function startIdleGroup(variables: Readonly<Record<string, string>> = {}): Promise<void> {
  await startGroup(variables);
  await group.time.pass(2 * SLEEP_AFTER_MS);
  for (const name of NAMES) expect((await observed(name)).asleep, name).toBe(true);
}

async function observed(name: string): Promise<{ asleep?: boolean; leads: boolean; term: number }> {
  const { result } = await group.time.outcome(
    group.call<{ result: { asleep?: boolean; leads: boolean; term: number } }>(name, "/observe", {
      what: "leadership",
    }),
  );
  return result;
}

function callsMade(): number {
  return group.platform.invocations.length;
}

/** Evicts these replicas from memory, as the platform does after ten seconds without events. */
function evict(...names: readonly string[]): void {
  for (const name of names) group.platform.instance(name).destroy();
}

describe("an idle group", () => {
  test("has no events, calls, timers or storage accesses for an hour", async () => {
    await startIdleGroup();
    const before = {
      calls: callsMade(),
      timers: [...group.time.timersRun],
      touches: NAMES.map((name) => group.platform.instance(name).touches),
    };
    await group.time.pass(HOUR);
    expect({
      calls: callsMade(),
      timers: [...group.time.timersRun],
      touches: NAMES.map((name) => group.platform.instance(name).touches),
    }).toEqual(before);
  });

  test("wakes on a write, without an election if the leader is still in memory", async () => {
    await startIdleGroup();
    const { term } = group.seen;
    await group.time.pass(HOUR);
    const begun = group.time.now;
    await group.apply(EVENT);
    expect(group.time.now - begun).toBeLessThan(20);
    expect(group.seen.term).toBe(term);
    for (const name of NAMES) expect((await observed(name)).asleep, name).toBeUndefined();
    await group.time.pass(2 * SLEEP_AFTER_MS);
    expect((await observed(group.leader)).asleep).toBe(true);
  });

  test("applies the first write after eviction quickly, because its last leader campaigns immediately", async () => {
    await startIdleGroup();
    const { leader, platform } = group;
    const { term } = group.seen;
    evict(...NAMES);
    await group.time.pass(HOUR);
    const begun = group.time.now;
    const sent = new Set<string>();
    const { watch } = platform;
    platform.watch = (call) => {
      for (const { type } of call.messages) sent.add(type);
      watch(call);
    };
    await group.apply(EVENT);
    expect(group.time.now - begun).toBeLessThan(40);
    expect(group.leader).toBe(leader);
    expect(group.seen.term).toBe(term + 1);
    // The previous leader skips the pre-vote.
    expect(sent).toContain("vote-request");
    expect(sent).not.toContain("pre-vote-request");
  });

  test("wakes on a write to a follower, which redirects it to the leader", async () => {
    await startIdleGroup();
    const { leader, followers } = group;
    evict(...NAMES);
    await group.time.pass(HOUR);
    const command = { v: 1, id: "asked-at-a-follower", ...EVENT };
    const response = await group.time.outcome(group.call(followers[0], "/propose", { command }), 40);
    expect(response).toMatchObject({ type: "not-leader", leader });
    await group.apply(EVENT);
    expect(group.leader).toBe(leader);
  });

  test("elects a follower after one heartbeat interval if its leader does not respond", async () => {
    await startIdleGroup();
    const { leader, followers } = group;
    await group.fault(leader, "stop");
    evict(...NAMES);
    await group.time.pass(HOUR);
    const [one] = followers;
    const command = { v: 1, id: "without-its-leader", ...EVENT };
    const response = await group.time.outcome(group.call(one, "/propose", { command }), 200);
    expect(response).toMatchObject({ type: "applied" });
    expect(group.leader).toBe(one);
  });

  test("is not woken by health, status, metrics and stale reads", async () => {
    await startIdleGroup();
    evict(...NAMES);
    for (const name of NAMES) {
      for (const what of ["health", "status", "metrics", "leadership", "cluster"]) {
        await group.time.outcome(group.call(name, "/observe", { what }));
      }
      const query = { type: "workers", limit: 1 };
      await group.time.outcome(group.call(name, "/read", { query, consistency: "stale" }));
    }
    const calls = callsMade();
    await group.time.pass(HOUR);
    expect(callsMade()).toBe(calls);
    for (const name of NAMES) expect((await observed(name)).asleep).toBe(true);
  });

  test("reports itself as healthy and idle after eviction", async () => {
    await startIdleGroup();
    const { leader } = group;
    evict(...NAMES);
    for (const name of NAMES) {
      const { result } = await group.time.outcome(
        group.call<{ result: unknown }>(name, "/observe", { what: "health" }),
      );
      expect(result).toMatchObject({
        status: "healthy",
        raft: { asleep: true, leader_id: leader, partition_state: "healthy" },
      });
    }
  });

  test("a stale heartbeat does not make a restarted follower report that the group is idle", async () => {
    await startGroup();
    const { leader, followers } = group;
    const [one] = followers;
    const heartbeats: PeerBody[] = [];
    group.platform.watch = (call) => {
      if (call.from.name === leader && call.to === one && call.carries("heartbeat"))
        heartbeats.push(JSON.parse(call.text));
    };
    await group.time.pass(200);
    const [heartbeat] = heartbeats;
    if (heartbeat === undefined) throw new Error("the leader has sent no heartbeat");
    group.platform.fate = () => "lost";
    evict(one);
    const messages = heartbeat.messages.map((message) => ({ ...message, term: message.term - 1 }));
    await group.time.outcome(group.call(one, "/peer", { ...heartbeat, messages }));
    expect((await observed(one)).asleep).toBeUndefined();
  });

  test("does not assume that its log is committed based on an older release's idle marker", async () => {
    await startGroup();
    const { leader } = group;
    const isCutOff = ({ from, to }: Call): boolean => from.name === leader || to === leader;
    group.platform.fate = (call) => (isCutOff(call) ? "lost" : "arrives");
    void group.propose(EVENT);
    await group.time.pass(1_000);
    expect(group.leader).not.toBe(leader);
    const { disk } = group.platform.instance(leader);
    evict(leader);
    const idle =
      "SELECT json_object('v', 3, 'term', json_extract(body, '$.term'), 'index', (SELECT max(last) FROM log)) FROM state WHERE key = 'vote'";
    disk.exec(`INSERT OR REPLACE INTO state (key, body) VALUES ('idle', (${idle}))`, []);
    disk.flush();
    await group.apply(EVENT);
    group.platform.fate = () => "arrives";
    const { index } = await group.apply(EVENT);
    await group.time.pass(500);
    expect(await group.time.outcome(group.read(leader))).toMatchObject({ applied_index: index });
  });

  test("reports its idle state and healthy replicas correctly in metrics, even after eviction", async () => {
    await startGroup();
    const [lost, ...others] = group.followers;
    const metric = async (name: string, metric: string): Promise<number> => {
      const { result } = await group.time.outcome(
        group.call<{ result: string }>(name, "/observe", { what: "metrics" }),
      );
      return Number(new RegExp(`^${metric}(?:\\{.*\\})? (\\d+)$`, "m").exec(result)?.[1]);
    };
    expect(await metric(group.leader, "consensus_asleep")).toBe(0);
    expect(await metric(group.leader, "cluster_healthy_nodes")).toBe(3);
    await group.time.pass(HOUR);
    for (const name of NAMES) expect([name, await metric(name, "consensus_asleep")]).toEqual([name, 1]);
    expect(await metric(group.leader, "cluster_healthy_nodes")).toBe(3);
    evict(...NAMES);
    for (const name of NAMES) {
      expect([name, await metric(name, "cluster_healthy_nodes")]).toEqual([name, 3]);
      expect([name, await metric(name, "consensus_partition_state")]).toEqual([name, 0]);
    }
    // A replica that was unreachable before the group became idle is still reported as unreachable.
    await group.apply(EVENT);
    await group.fault(lost, "stop");
    for (let waited = 0; waited <= DETECTION_MS; waited += SLEEP_AFTER_MS / 2) {
      await group.apply(EVENT);
      await group.time.pass(SLEEP_AFTER_MS / 2);
    }
    await group.time.pass(4 * SLEEP_AFTER_MS);
    expect(await metric(group.leader, "consensus_asleep")).toBe(1);
    expect(await metric(group.leader, "cluster_healthy_nodes")).toBe(1 + others.length);
  });
});

describe("an active group", () => {
  test("elects a leader immediately after all its replicas restart", async () => {
    await startGroup();
    await group.apply(EVENT);
    const begun = group.time.now;
    evict(...NAMES);
    await group.apply(EVENT);
    expect(group.time.now - begun).toBeLessThan(250);
  });
});

describe("workers", () => {
  const worker = {
    type: "register-worker",
    worker: { worker_id: "w1", boot_id: "b1", max_concurrent_tasks: 1, circuits: ["merkle"], labels: {} },
  } as const;

  test("a worker without leases lets the cluster go idle, and isn't declared dead in the meantime", async () => {
    await startGroup();
    await group.apply(worker);
    await group.time.pass(2 * SLEEP_AFTER_MS);
    expect((await observed(group.leader)).asleep).toBe(true);
    await group.time.pass(HOUR);
    await group.apply(EVENT);
    const read = await group.time.outcome(group.read(group.leader));
    expect(read).toMatchObject({ result: { items: [{ worker_id: "w1", state: "active" }] } });
  });

  describe("in a pool", () => {
    const pool = { ...worker, worker: { ...worker.worker, capabilities: ["phases"] } };
    const state = async () => (await group.time.outcome(group.read(group.leader))) as { result: object };

    /**
     * Registers a pool with an open socket, lets the cluster go idle, and evicts the replicas from memory.
     */
    async function startWithSocket(pingedAt: () => Date): Promise<void> {
      await startGroup();
      await group.apply(pool);
      const socket = {
        readyState: WebSocket.OPEN,
        deserializeAttachment: () => ({ worker_id: "w1", boot_id: "b1" }),
        send: () => {},
        close: () => {},
        get pinged_at() {
          return pingedAt();
        },
      };
      group.platform.sockets = [socket as unknown as WebSocket];
      evict(...NAMES);
      await group.apply(EVENT);
      await group.time.pass(2 * SLEEP_AFTER_MS);
      expect((await observed(group.leader)).asleep).toBe(true);
      evict(...NAMES);
    }

    test("cause no calls in an idle cluster while their socket is open", async () => {
      await startWithSocket(() => new Date(Date.now()));
      const before = callsMade();
      await group.time.pass(HOUR);
      expect(callsMade()).toBe(before);
      await group.apply(EVENT);
      await group.time.pass(2 * SLEEP_AFTER_MS);
      expect((await observed(group.leader)).asleep).toBe(true);
      expect(await state()).toMatchObject({ result: { items: [{ state: "active" }] } });
    });

    test.each([
      ["open no socket at the next leader", () => []],
      ["have vanished without closing their socket", () => group.platform.sockets],
    ])("are declared dead if they %s, after which the cluster goes idle", async (_, sockets) => {
      let lastPing: Date | undefined;
      await startWithSocket(() => lastPing ?? new Date(Date.now()));
      lastPing = new Date(Date.now());
      group.platform.sockets = sockets();
      await group.time.pass(HOUR);
      await group.apply(EVENT);
      await group.time.pass(HOUR);
      expect((await observed(group.leader)).asleep).toBe(true);
      expect(await state()).toMatchObject({ result: { items: [{ state: "dead" }] } });
    });

    test("keep a lease across a leader change by sending heartbeats, even without a socket", async () => {
      await startGroup();
      await group.apply(pool);
      await group.apply({ type: "submit-task", task: taskOf({ task_id: "t1" }) });
      await group.apply({ type: "grant-leases", worker_id: "w1", boot_id: "b1", max: 1, nonce: "" });
      evict(group.leader);
      for (let beat = 0; beat < 9; beat++) {
        await group.time.pass(LEASE_MS / 3);
        const heartbeat = { worker_id: "w1", boot_id: "b1", leases: [{ lease_id: "t1.1" }] };
        await group.time.outcome(group.call(group.leader, "/heartbeat", heartbeat));
      }
      expect(await state()).toMatchObject({ result: { items: [{ state: "active", leases: ["t1.1"] }] } });
    });
  });

  test("a suspect worker keeps the cluster awake until the worker is declared dead", async () => {
    await startGroup();
    await group.apply(worker);
    for (let waited = 0; waited < LEASE_MS; waited += SLEEP_AFTER_MS / 2) {
      await group.time.pass(SLEEP_AFTER_MS / 2);
      await group.apply(EVENT);
    }
    await group.time.pass(HOUR);
    expect((await observed(group.leader)).asleep).toBe(true);
    const read = await group.time.outcome(group.read(group.leader));
    expect(read).toMatchObject({ result: { items: [{ worker_id: "w1", state: "dead" }] } });
  });

  test("an active lease keeps the cluster awake", async () => {
    await startGroup();
    await group.apply(worker);
    await group.apply({ type: "submit-task", task: taskOf({ task_id: "t1" }) });
    const pulled = await group.time.outcome(
      group.pull({ worker_id: "w1", boot_id: "b1", max: 1, wait_ms: 0 }),
    );
    expect(pulled).toMatchObject({ type: "applied", outcome: { leases: [{}] } });
    await group.time.pass(LEASE_MS);
    expect((await observed(group.leader)).asleep).toBeUndefined();
    // The worker never sends a heartbeat, so it is declared dead and loses its lease.
    await group.time.pass(4 * LEASE_MS);
    expect((await observed(group.leader)).asleep).toBe(true);
    const read = await group.time.outcome(group.read(group.leader));
    expect(read).toMatchObject({ result: { items: [{ worker_id: "w1", state: "dead", leases: [] }] } });
  });

  test("an alarm wakes an evicted cluster to expire a lease, even if no request arrives", async () => {
    await startGroup();
    await group.apply(worker);
    await group.apply({ type: "submit-task", task: taskOf({ task_id: "t1" }) });
    await group.time.outcome(group.pull({ worker_id: "w1", boot_id: "b1", max: 1, wait_ms: 0 }));
    evict(...NAMES);
    await group.time.pass(HOUR);
    for (const name of NAMES) expect((await observed(name)).asleep, name).toBe(true);
    const read = await group.time.outcome(
      group.call(group.leader, "/read", { query: { type: "workers", limit: 1 }, consistency: "stale" }),
    );
    expect(read).toMatchObject({ result: { items: [{ worker_id: "w1", state: "dead", leases: [] }] } });
  });
});

/**
 * Runs the failover matrix in virtual time. By default, it runs a subset of cells that covers every pair of
 * values. To run others, set `CELLS` to a regular expression that matches their titles.
 * `npm run trial -- failover` runs every cell.
 *
 * The replicas, routers, client and pool are real, but the failures are simulated.
 * test/hosts/failover.test.ts checks that workerd and a real network fail the way world.ts assumes.
 */
import { afterEach, describe, expect, test } from "vitest";
import { NAMES } from "../replica/harness.ts";
import type { Call } from "../replica/platform.ts";
import { allCells, pairsOf, pairwiseCells, titleOf } from "./cells.ts";
import { LEARNER, NEWCOMER, World } from "./world.ts";

// Import dynamically, so that the client loads after the fake WebSocket has been installed.
const { Scenario, variablesOf, FOLLOWER } = await import("./guarantees.ts");
const { createClient } = await import("../../src/client/index.ts");

const { CELLS } = process.env;
const cells = CELLS ? allCells().filter((cell) => new RegExp(CELLS).test(titleOf(cell))) : pairwiseCells();
const byTitle = new Map(allCells().map((cell) => [titleOf(cell), cell]));

let world: World | undefined;
afterEach(({ task }) => {
  world?.group.release();
  if (task.result?.state === "fail") console.log(world?.group.logs.join("\n"));
});

async function keeps(title: string): Promise<void> {
  const cell = byTitle.get(title);
  if (cell === undefined) throw new Error(`there is no cell "${title}"`);
  const started = await World.start(cell.profile, variablesOf(cell));
  world = started;
  started.newRouters = !started.onHosts && cell.victim.startsWith("connected");
  const scenario = new Scenario(cell, started.stageFor(cell, FOLLOWER));
  await started.group.time.outcome(scenario.run(), 300_000);
  expect(scenario.broken, scenario.broken.join("; ")).toEqual([]);
}

test("the default cells cover every pair of values", () => {
  expect(new Set(pairwiseCells().flatMap(pairsOf))).toEqual(new Set(allCells().flatMap(pairsOf)));
});

/** Pairwise coverage may miss these cells, and each exercises code that few other cells reach. */
describe.skipIf(CELLS)("selected cases", () => {
  test("an idle cluster replaces a frozen leader", () => keeps("balanced, idle, frozen, leader, write"));
  test("clients fail over from a frozen host", () =>
    keeps("balanced, waits, frozen, connected leader, write"));
  test("an event stream fails over from a frozen replica", () =>
    keeps("balanced, waits, frozen, leader, read"));
  test("a pool fails over from a frozen host", () =>
    keeps("balanced, sockets, frozen, connected leader, write"));
  test("clients fail over from an idle host that is partitioned", () =>
    keeps("balanced, waits, cut from replicas, connected leader, write"));
  test("an alert fires for an idle host that is partitioned", () =>
    keeps("balanced, idle, cut from replicas, follower, monitoring"));
  test("a leader whose incoming connections are blocked transfers leadership", () =>
    keeps("balanced, busy, cut incoming, leader, write"));
  test("a snapshot download switches to the new leader when the old one freezes", () =>
    keeps("balanced, snapshot, frozen, leader, write"));
  test("an idle host detects that its storage is hanging", () =>
    keeps("balanced, idle, storage hangs, leader, monitoring"));
  test("a pool fails over from a leader that was partitioned while idle", () =>
    keeps("cloudflare, sockets, cut from replicas, connected leader, write"));
  test("scraping the metrics wakes an idle cluster whose leader missed its alarm", () =>
    keeps("cloudflare, idle, frozen, leader, due"));
});

test.each(cells.map(titleOf))("meets every failover guarantee: %s", keeps);

describe.for(["balanced", "cloudflare"] as const)("a healthy cluster with the %s profile", (profile) => {
  async function idleWithClients(): Promise<World> {
    const started = await World.start(profile, {});
    world = started;
    const { group, fetch } = started;
    const client = createClient({ urls: [...new Set(NAMES.map((name) => started.urlOf(name)))], fetch });
    const worker = { worker_id: "w", boot_id: "b", circuits: [], max_concurrent_tasks: 1 };
    await group.time.outcome(client.workers.register(worker));
    client.workers.hints("w", "b", new AbortController().signal);
    void client.events.stream().next();
    await group.time.pass(7_000);
    expect(group.logs.at(-1)).toContain("raft: idle");
    return started;
  }

  test("an idle cluster with an open socket and stream stays idle, and receives no calls on Cloudflare", async () => {
    const { logs, platform, time } = (await idleWithClients()).group;
    // Wait for the router's one-time report of its request counters.
    await time.pass(10_000);
    const [lines, calls] = [logs.length, platform.invocations.length];
    await time.pass(120_000);
    expect(logs.slice(lines)).toEqual([]);
    if (profile === "cloudflare") expect(platform.invocations.length).toBe(calls);
  });

  test("an idle leader keeps its leadership when a write takes 1.8 s", async () => {
    const started = await idleWithClients();
    const { time, leader, seen } = started.group;
    const client = createClient({ url: started.urlOf(NAMES[0]), fetch: started.fetch, retry_for_ms: 0 });
    const { term } = seen;
    expect(leader).not.toBe(NAMES[0]);
    time.stall(1_800, leader);
    await time.outcome(client.events.append({ Critical: { Noted: {} } }));
    await time.pass(5_000);
    expect(seen).toMatchObject({ term, leader });
  });
});

test.for(["stopped", "silent"])("a host whose peers are %s keeps serving stale reads", async (peers) => {
  const started = await World.start("balanced", { FAULTS: "on" });
  world = started;
  const { time, leader } = started.group;
  const last = NAMES.findLast((name) => name !== leader) ?? "";
  const client = createClient({ url: started.urlOf(last), fetch: started.fetch, retry_for_ms: 0 });
  await time.outcome(client.events.append({ Critical: { Noted: {} } }));
  if (peers === "silent") started.fail(last, "cut from replicas");
  else for (const name of NAMES) if (name !== last) await time.outcome(client.fault(name, "stop"));
  const stale = { consistency: "stale" } as const;
  for (let round = 0; round < 3; round++) {
    await expect(time.outcome(client.tasks.list())).rejects.toMatchObject({ code: "no-leader" });
    expect(await time.outcome(client.tasks.list(stale))).toMatchObject({ items: [] });
    const poll = client.events.list({ ...stale, after: 1_000, wait: 2 });
    expect(await time.outcome(poll)).toMatchObject({ events: [] });
  }
});

test("two voters keep serving a long poll while the third voter and a learner are down", async () => {
  const started = await World.start("balanced", { FAULTS: "on" });
  world = started;
  const { time, leader } = started.group;
  const [lost = "", last = ""] = NAMES.filter((name) => name !== leader);
  const client = createClient({ url: started.urlOf(last), fetch: started.fetch, retry_for_ms: 0 });
  await time.outcome(client.cluster.add({ node_id: LEARNER }));
  await time.outcome(client.fault(lost, "stop"));
  started.fail(LEARNER, "killed");
  const poll = client.events.list({ after: "latest", wait: 10 });
  expect(await time.outcome(poll, 15_000)).toMatchObject({ events: [] });
});

describe("/readyz of an idle cluster counts only voters:", () => {
  async function statusWithout(learners: readonly string[], down: readonly string[]): Promise<number> {
    const started = await World.start("balanced", { FAULTS: "on" });
    world = started;
    const { time } = started.group;
    const url = started.urlOf(NAMES[2]);
    const client = createClient({ url, fetch: started.fetch });
    await time.outcome(client.cluster.transferLeadership(NAMES[2]));
    for (const nodeId of learners) await time.outcome(client.cluster.add({ node_id: nodeId }));
    await time.pass(7_000);
    expect((await time.outcome(client.cluster.get())).asleep).toBe(true);
    for (const name of down) time.stall(1e9, name);
    return (await time.outcome(started.fetch(`${url}/readyz`))).status;
  }

  test("it returns 200 while one voter and a learner are down", async () => {
    expect(await statusWithout([LEARNER], [NAMES[0], LEARNER])).toBe(200);
  });

  test("it returns 503 while two voters are down, even with two healthy learners", async () => {
    expect(await statusWithout([LEARNER, NEWCOMER], [NAMES[0], NAMES[1]])).toBe(503);
  });
});

test("on Cloudflare, an idle cluster's /health returns 503 if both followers are unresponsive", async () => {
  const started = await World.start("cloudflare", {});
  world = started;
  const { time, leader, followers } = started.group;
  const health = async () => (await time.outcome(started.fetch(`${started.urlOf(leader)}/health`))).status;
  await time.pass(7_000);
  expect(await health()).toBe(200);
  for (const name of followers) time.stall(1e9, name);
  expect(await health()).toBe(503);
});

test("resetting a dead replica fails with replica-unreachable", async () => {
  const started = await World.start("balanced", { FAULTS: "on" });
  world = started;
  const { time, leader, followers } = started.group;
  const client = createClient({ url: started.urlOf(leader), fetch: started.fetch, retry_for_ms: 0 });
  started.fail(followers[0], "killed");
  const reset = time.outcome(client.fault(followers[0], "reset"));
  await expect(reset).rejects.toMatchObject({ code: "replica-unreachable" });
});

describe("followers that respond to the leader but can't connect to it", () => {
  /**
   * Sends writes for a minute, dropping each call from a follower unless `passes` returns true. Returns the
   * number of failed leadership transfers, based on the fact that each one advances the term by two.
   */
  async function handoversWhile(passes: (call: Call, leader: string) => boolean): Promise<number> {
    const started = await World.start("balanced", {});
    world = started;
    const { time, platform, seen, leader } = started.group;
    const client = createClient({ url: started.urlOf(leader), fetch: started.fetch });
    const { term } = seen;
    platform.fate = (call) => (call.from.name === leader || passes(call, leader) ? "arrives" : "kept");
    for (const end = time.now + 60_000; time.now < end; await time.pass(4_000))
      await time.outcome(client.events.append({ Critical: { Noted: {} } }), 20_000);
    return (seen.term - term) / 2;
  }

  test("aren't offered leadership if they can't connect to any replica", async () => {
    expect(await handoversWhile(() => false)).toBe(0);
  });

  test("are offered leadership with increasing backoff if the transfers keep failing", async () => {
    const handovers = await handoversWhile(({ to, path }, leader) => to !== leader && path === "/peer/rouse");
    expect(handovers).toBeGreaterThan(1);
    expect(handovers).toBeLessThanOrEqual(3);
  });
});

test("on Cloudflare, a request fails over from a frozen leader within the limit of six concurrent calls", async () => {
  const started = await World.start("cloudflare", {});
  world = started;
  const { time, leader } = started.group;
  const client = createClient({ url: started.urlOf(leader), fetch: started.fetch, retry_for_ms: 0 });
  const write = () => client.events.append({ Critical: { Noted: {} } });
  await time.outcome(write());
  await time.pass(7_000);
  started.fail(leader, "frozen");
  await time.outcome(write());
  expect(started.peakCallsPerRequest).toBeLessThanOrEqual(6);
});

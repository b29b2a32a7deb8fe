/**
 * Benchmarks clusters on plain workerd under simulated Cloudflare conditions
 * (test/support/production-worker.ts). The clusters spend most of their time waiting, so they run
 * concurrently.
 *
 *     node bench/production.ts [--only waking,snapshot,failover] [--profile cloudflare] [--seconds 60]
 *
 * - `waking` times the first write after hibernation and counts elections under the load that follows, for
 *   nine combinations of network and write latency.
 * - `snapshot` has a new replica download 30 MB with no client traffic, under each model of the call depth
 *   limit.
 * - `failover` times the next write after the leader is isolated or reset.
 *
 * Exits with 1 if waking takes over 15 s, an unexpected election occurs, or a call exceeds the depth limit.
 * `stall_ms` reports the longest time that the whole process was stalled.
 */
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { ClusterController, REPLICAS } from "../test/support/cluster-controller.ts";
import { type Conditions, DEPTH_RULES, type Observed } from "../test/support/production-rules.ts";
import { startWorkerd } from "../test/support/workerd.ts";

const ENTRY = new URL("../test/support/production-worker.ts", import.meta.url);
const WAKING_MS_MAX = 15_000;
/**
 * How long to wait for the replicas to hibernate: five seconds for the cluster to go idle, ten for the router
 * to report its counters, and ten more until hibernation, plus a margin.
 */
const HIBERNATED_MS = 32_000;
const WATCH_MS = 500;
const FAILOVERS = 9;

const { values: flags } = parseArgs({
  options: {
    only: { type: "string", default: "waking,snapshot,failover" },
    profile: { type: "string", default: "cloudflare" },
    seconds: { type: "string", default: "60" },
  },
});

interface Subject {
  readonly group: ClusterController;
  /** Retries a write until it is acknowledged, and returns the elapsed milliseconds. */
  write(text?: string): Promise<number>;
  observed(): Promise<Observed>;
  /** Counts the log lines that contain `text`. */
  logged(text: string): number;
}

async function measure(
  conditions: Partial<Conditions>,
  variables: Readonly<Record<string, string>>,
  run: (subject: Subject) => Promise<{ readonly ok: boolean } & Record<string, unknown>>,
): Promise<object> {
  const all = { PROFILE: flags.profile, PRODUCTION: JSON.stringify(conditions), ...variables };
  const { url, logs, close } = await startWorkerd(all, [], ENTRY);
  const write = async (text = ""): Promise<number> => {
    const began = Date.now();
    const headers = { "idempotency-key": crypto.randomUUID() };
    const body = JSON.stringify({ event: { Critical: { Noted: { text } } } });
    for (; ; await pause(200)) {
      const response = await fetch(`${url}/events`, { method: "POST", headers, body });
      const reply = await response.text();
      if (response.ok) return Date.now() - began;
      if (response.status < 503 || Date.now() - began > 60_000) throw new Error(reply);
    }
  };
  let stallMs = 0;
  let answeredAt = Date.now();
  const observed = async () => (await fetch(`${url}/production`)).json() as Promise<Observed>;
  const noteStall = (): void => {
    stallMs = Math.max(stallMs, Date.now() - answeredAt - WATCH_MS);
    answeredAt = Date.now();
  };
  const watch = setInterval(() => observed().then(noteStall, () => {}), WATCH_MS);
  try {
    await write();
    const found = await run({
      group: new ClusterController(url),
      write,
      observed,
      logged: (text) => logs.filter((line) => line.includes(text)).length,
    });
    if (!found.ok) process.exitCode = 1;
    return { ...conditions, ...found, stall_ms: stallMs };
  } finally {
    clearInterval(watch);
    await close();
  }
}

function waking(roundTripMs: number, writeMs: number): Promise<object> {
  return measure(
    { round_trip_ms: roundTripMs, write_ms: writeMs },
    {},
    async ({ write, observed, logged }) => {
      await pause(HIBERNATED_MS);
      const { instances } = await observed();
      const firstWriteMs = await write();
      const before = logged("entering candidate");
      const times: number[] = [];
      const until = Date.now() + 1_000 * Number(flags.seconds);
      const client = async (pauseMs: number): Promise<void> => {
        for (; Date.now() < until; await pause(pauseMs)) times.push(await write());
      };
      await Promise.all([300, 700].map(client));
      const elections = logged("entering candidate") - before;
      const woken = (await observed()).instances - instances;
      const ok = woken === REPLICAS.length && firstWriteMs < WAKING_MS_MAX && elections === 0;
      return {
        woken,
        first_write_ms: firstWriteMs,
        writes: times.length,
        median_ms: median(times),
        elections,
        ok,
      };
    },
  );
}

function snapshot(depthRule: Conditions["depth_rule"]): Promise<object> {
  const variables = { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" };
  return measure(
    { round_trip_ms: 70, write_ms: 30, depth_rule: depthRule },
    variables,
    async ({ group, write, observed, logged }) => {
      for (let nth = 0; nth < 54; nth++)
        await Promise.all(Array.from({ length: 10 }, () => write("x".repeat(60_000))));
      const before = logged("entering candidate");
      const began = Date.now();
      const body = JSON.stringify({ node_id: "coordinator-4" });
      const added = await fetch(`${group.url}/api/v1/cluster/members`, { method: "POST", body });
      if (!added.ok) throw new Error(await added.text());
      while (logged("coordinator-4 snapshot: installed") === 0 && Date.now() - began < 180_000)
        await pause(100);
      const snapshotMs = Date.now() - began;
      const { deepest, depth_errors } = await observed();
      const elections = logged("entering candidate") - before;
      const metrics = await (await fetch(`${group.url}/replicas/coordinator-4/metrics`)).text();
      const megabytes = Math.round(Number(/^storage_database_bytes\S* (\d+)/m.exec(metrics)?.[1]) / 1e6);
      const ok =
        logged("coordinator-4 snapshot: installed") > 0 && megabytes >= 30 && depth_errors + elections === 0;
      return { megabytes, snapshot_ms: snapshotMs, deepest, depth_errors, elections, ok };
    },
  );
}

function failover(action: "isolate" | "reset"): Promise<object> {
  return measure({ round_trip_ms: 20, write_ms: 30 }, {}, async ({ group, write }) => {
    const times: number[] = [];
    for (let nth = 0; nth < FAILOVERS; nth++) {
      await group.ready();
      await write();
      const leader = await group.leader();
      await group.fault(leader, { action });
      times.push(await write());
      await group.fault(leader, { action: "heal" });
    }
    return { action, median_ms: median(times), longest_ms: Math.max(...times), ok: true };
  });
}

function median(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[values.length >> 1];
}

const PARTS: Readonly<Record<string, () => readonly Promise<object>[]>> = {
  waking: () => [20, 70, 150].flatMap((trip) => [30, 200, 500].map((write) => waking(trip, write))),
  snapshot: () => DEPTH_RULES.map(snapshot),
  failover: () => [failover("isolate"), failover("reset")],
};

for (const name of flags.only.split(",")) {
  const part = PARTS[name];
  if (part === undefined) throw new Error(`--only takes ${Object.keys(PARTS).join(", ")}, not ${name}`);
  console.log(`${name}, PROFILE=${flags.profile}`);
  console.table(await Promise.all(part()));
}

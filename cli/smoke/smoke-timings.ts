/**
 * The extra steps of `smoke --thorough`, which measure latencies on the real platform and recommend a timing
 * profile.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../src/client/index.ts";

const WRITES = 20;
const OPERATION_TTL_MS = 60_000;
const POLL_MS = 250;
const IDLE_MS_MAX = 30_000;
/** The highest commit latencies that fit safely within each profile's election timeout. */
const BALANCED_MS = 100;
const CLOUDFLARE_MS = 500;

/**
 * The measured times, excluding the round trip to the router. Fields are omitted for steps that couldn't run.
 */
export interface Timings {
  round_trip_ms: number;
  commit_ms?: number;
  /** The slowest commit, before or after the transfer of leadership. */
  commit_ms_max: number;
  transfer_ms?: number;
  waking_ms?: number;
  profile?: string;
}

interface TimingContext {
  readonly client: Client;
  readonly options: { readonly timeout_ms: number; readonly idle: number };
  readonly timings: Timings;
}

/** Writes an operation that is deleted after a minute. */
export async function commit(client: Client): Promise<{ readonly id: string; readonly log_index: number }> {
  const id = `smoke-${randomUUID()}`;
  const { log_index } = await client.operations.put(id, {
    type: "smoke",
    payload: { id },
    ttl_ms: OPERATION_TTL_MS,
  });
  return { id, log_index };
}

async function timed(work: () => Promise<unknown>, lessMs: number): Promise<number> {
  const began = performance.now();
  await work();
  return Math.max(0, Math.round(performance.now() - began - lessMs));
}

/** Returns the measured times in ascending order. */
async function series(work: () => Promise<unknown>, lessMs: number): Promise<readonly number[]> {
  const times: number[] = [];
  while (times.length < WRITES) times.push(await timed(work, lessMs));
  return times.sort((a, b) => a - b);
}

async function latency({ client, timings }: TimingContext): Promise<string> {
  timings.round_trip_ms = Math.min(...(await series(() => client.service(), 0)));
  const times = await series(() => commit(client), timings.round_trip_ms);
  timings.commit_ms = times[WRITES / 2] ?? 0;
  timings.commit_ms_max = Math.max(...times);
  return `${WRITES} commits: median ${timings.commit_ms} ms, slowest ${timings.commit_ms_max} ms, plus ${timings.round_trip_ms} ms to the router and back`;
}

async function transfer({ client, timings }: TimingContext): Promise<string> {
  const { leader, voters } = await client.cluster.get();
  if (voters === 1) return "not measured: there is only one replica";
  const transferAndCommit = () => client.cluster.transferLeadership().then(() => commit(client));
  timings.transfer_ms = await timed(transferAndCommit, 2 * timings.round_trip_ms);
  const slowest = Math.max(...(await series(() => commit(client), timings.round_trip_ms)));
  timings.commit_ms_max = Math.max(timings.commit_ms_max, slowest);
  // Transfer leadership back, in case the operator chose that leader deliberately.
  await client.cluster.transferLeadership(leader ?? undefined);
  return `${timings.transfer_ms} ms until the new leader's first commit; its slowest commit took ${slowest} ms`;
}

async function waking({ client, options, timings }: TimingContext): Promise<string> {
  const deadline = Date.now() + Math.min(options.timeout_ms, IDLE_MS_MAX);
  while (!(await client.overview()).asleep) {
    if (Date.now() > deadline)
      return "not measured: the cluster didn't become idle, either because it has work or because of SLEEP_AFTER_MS";
    await sleep(POLL_MS);
  }
  // Send nothing while we wait. Even a request that doesn't wake the cluster would keep its Durable Objects
  // in memory.
  await sleep(options.idle * 1_000);
  // Reopen the connection with a request that only the router handles, so that connecting doesn't count as
  // wake-up time.
  await client.service();
  timings.waking_ms = await timed(() => commit(client), timings.round_trip_ms);
  return `${timings.waking_ms} ms for the first commit after ${options.idle} idle seconds`;
}

async function profile({ timings }: Pick<TimingContext, "timings">): Promise<string> {
  const slowest = timings.commit_ms_max;
  timings.profile = slowest < CLOUDFLARE_MS ? "cloudflare" : "geo";
  const faster =
    slowest < BALANCED_MS
      ? '; "balanced" would also work, and fails over sooner at the cost of more heartbeats'
      : "";
  return `use PROFILE = "${timings.profile}" for commits of up to ${slowest} ms${faster}`;
}

export const timingSteps = { latency, transfer, waking, profile };

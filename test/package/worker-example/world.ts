/**
 * Surrounds `examples/worker` with a real D1 database and cluster. Its jobs pause at every call to either, where the
 * call can fail before or after it takes effect, and the job can die.
 */
import type { D1Migration } from "cloudflare:test";
import { env as bindings } from "cloudflare:workers";
import { createClient } from "troika/client";
import { expect } from "vitest";
import type { Env } from "../env.ts";
import { Scheduler } from "./scheduler.ts";

export const given = bindings as Env & {
  readonly MIGRATIONS: D1Migration[];
  readonly SEED: number;
  readonly CONTROL_URL: string;
  readonly OPERATOR_TOKEN: string;
};
export const scheduler = new Scheduler(given.SEED);
export const chance = (percent: number): boolean => scheduler.below(100) < percent;
export const world = { url: "", has_faults: false, circuit: given.CIRCUIT };
/** The tags of submissions whose user had already been erased when their job last consulted D1. */
export const leaks: string[] = [];

export const rows = async (query: string) =>
  (await given.DB.prepare(query).all<Record<string, string>>()).results;
export const operator = () => createClient({ url: world.url, token: given.OPERATOR_TOKEN, onWarning() {} });
export const exported = async () => (await Array.fromAsync(operator().cluster.export())).join("\n");

export async function erasedTags(): Promise<string[]> {
  return (await rows("SELECT tag FROM users WHERE erased_at NOT NULL")).map(({ tag = "" }) => tag);
}

/** Sends a request to the server in clusters.mts. */
export async function control(path: string): Promise<string> {
  const response = await fetch(`${given.CONTROL_URL}${path}`);
  const text = await response.text();
  expect(response.status, text).toBe(200);
  if (!path.startsWith("/token/")) world.url = text;
  return text;
}

interface Job {
  erased: readonly string[];
}

async function mayFail(): Promise<void> {
  if (world.has_faults && chance(2)) throw new Error("Network connection lost.");
  if (world.has_faults && chance(1)) await scheduler.die();
}

async function unreliably<Value>(call: () => Promise<Value>): Promise<Value> {
  await scheduler.pause();
  await mayFail();
  const value = await call();
  await mayFail();
  return value;
}

function unreliable(real: D1PreparedStatement, job: Job): object {
  const call = (query: () => Promise<unknown>) =>
    unreliably(async () => {
      job.erased = await erasedTags();
      return query();
    });
  return {
    real,
    bind: (...values: unknown[]) => unreliable(real.bind(...values), job),
    first: (column: string) => call(() => real.first(column)),
    raw: () => call(() => real.raw()),
    run: () => call(() => real.run()),
  };
}

async function callCluster(job: Job, url: string, { method, headers, body }: RequestInit): Promise<Response> {
  const { pathname, search } = new URL(url);
  if (String(body).includes("envelope"))
    leaks.push(...job.erased.filter((tag) => String(body).includes(tag)));
  return unreliably(async () => {
    // We drop the client's timeout, because a job may be paused for long.
    const response = await fetch(`${world.url}${pathname}${search}`, { method, headers, body });
    return new Response(response.status === 204 ? null : await response.arrayBuffer(), response);
  });
}

export function environment(): Env {
  const job: Job = { erased: [] };
  const isLockedOut = world.has_faults && chance(5);
  return {
    ...given,
    ...(isLockedOut && { TROIKA_TOKEN: chance(50) ? "wrong" : "line\nbreak" }),
    CIRCUIT: world.circuit,
    TROIKA: { fetch: callCluster.bind(undefined, job) },
    DB: {
      // The seed must decide every order.
      prepare: (query: string) => unreliable(given.DB.prepare(query.replace("random()", "rowid")), job),
      batch: (batch: { real: D1PreparedStatement }[]) =>
        unreliably(() => given.DB.batch(batch.map(({ real }) => real))),
    },
  } as unknown as Env;
}

const openTasks = () => Array.fromAsync(operator().tasks.listAll({ status: "pending,assigned,in_progress" }));

/** Fails a task as a broken machine does, through the worker protocol. */
async function failOneTask(circuit: string): Promise<void> {
  const { workers, circuits } = operator();
  const worker = { worker_id: crypto.randomUUID(), boot_id: "boot" };
  const { vk_hash } = await circuits.get(circuit);
  const able = { circuits: [{ name: circuit, vk_hash }], recipients: [given.POOL_KEY] };
  await workers.register({ ...worker, ...able, max_concurrent_tasks: 1 });
  for (const { lease_id } of await workers.pull(worker.worker_id, { boot_id: "boot", max: 1, wait: 5 }))
    await workers.fail(lease_id, { worker_id: worker.worker_id, error_code: "exit-1", retryable: false });
  await workers.remove(worker.worker_id);
}

/**
 * Lets the pool or a broken machine finish all open tasks, and returns those. The circuit is paused otherwise, so
 * that timing doesn't matter.
 */
export async function finishTasks(isBroken: boolean) {
  const { circuits, tasks } = operator();
  const open = await openTasks();
  await circuits.resume(world.circuit);
  while (isBroken && (await openTasks()).length > 0) await failOneTask(world.circuit);
  const finished = [];
  for (const { task_id } of open) finished.push(await tasks.wait(task_id, { timeout_ms: 120_000 }));
  await circuits.pause(world.circuit);
  return finished;
}

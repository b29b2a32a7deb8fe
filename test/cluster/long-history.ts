/**
 * Exercises every list filter and bulk action on a cluster with a very large number of finished tasks, on
 * real workerd with Cloudflare's memory limit. The tasks are copies of a real one, written directly to the
 * replicas' databases.
 */
import assert from "node:assert/strict";
import { copyFile, rename } from "node:fs/promises";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { changeAll } from "../../cli/tasks/change-all.ts";
import type { BulkDone, BulkRequest } from "../../src/api/tasks.ts";
import { type Client, createClient, type TaskFilter } from "../../src/client/index.ts";
import { Store } from "../../src/replica/storage/store.ts";
import { storedIds } from "../../src/state-machine/file-records.ts";
import type { TaskRecord } from "../../src/state-machine/records.ts";
import { State } from "../../src/state-machine/state/state.ts";
import { Disk, storageOn } from "../replica/platform.ts";
import { untilReady } from "../support/troika.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";
import { databaseOf } from "./storage.ts";

const LIMITED = new URL("../support/limited-worker.ts", import.meta.url);
const [FILLED, ...COPIES] = ["coordinator-1", "coordinator-2", "coordinator-3"] as const;
/** How many of the oldest tasks have distinctive fields. A search for them has to scan the entire history. */
const RARE = 30;
const RARE_FILE = "00000000-0000-4000-8000-000000000001";
/**
 * How many of the newest tasks are tagged for deletion. We delete them while measuring the latency of other
 * writes.
 */
const DELETED = 10_000;
const WRITE_EVERY_MS = 40;
const SLOWER_MAX = 10;

type Print = (line: string) => void;

/** Submits and completes a real task through the API, and returns its ID. */
async function completedTask(client: Client): Promise<string> {
  const { task_id } = await client.tasks.submit("noop", { data: "first" });
  const [workerId, bootId] = ["usual", "boot"];
  const { vk_hash } = await client.circuits.get("noop");
  await client.workers.register({
    worker_id: workerId,
    boot_id: bootId,
    max_concurrent_tasks: 1,
    circuits: [{ name: "noop", vk_hash }],
  });
  for (const { lease_id, public_inputs } of await client.workers.pull(workerId, { boot_id: bootId, max: 1 }))
    await client.workers.complete(lease_id, { worker_id: workerId, proof: {}, public_inputs } as never);
  await client.workers.remove(workerId);
  return task_id;
}

/** Builds a UUIDv7. */
export function idOf(createdAt: number, nth: number): string {
  const time = createdAt.toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-${nth.toString(16).padStart(12, "0")}`;
}

function copyOf(real: TaskRecord, nth: number, count: number, began: number): TaskRecord {
  const createdAt = began + nth;
  const task: TaskRecord = {
    ...real,
    task_id: idOf(createdAt, nth),
    sequence: real.sequence + 1 + nth,
    content_hash: (Math.imul(nth, 0x9e3779b1) >>> 0).toString(16).padEnd(64, "g"),
    created_at: createdAt,
    completed_at: createdAt,
    proof: { pi_a: "1".repeat(700) },
    tags: [nth < count - DELETED ? "usual" : "newest"],
  };
  if (nth >= RARE) return task;
  const status = (["failed", "cancelled", "expired"] as const)[nth % 3] ?? "failed";
  const attempts = task.attempts.map((attempt) => ({ ...attempt, worker_id: "rare" }));
  return { ...task, status, attempts, circuit: "range", name: "rare", tags: ["rare"] };
}

/** Records that a copy uses its files, and adds those that don't exist yet. They are held, and have no contents. */
export function addReferences(state: State, task: TaskRecord): void {
  const fileIds = storedIds(task.files);
  for (const fileId of fileIds) {
    const content = { file_id: fileId, sha256: "0".repeat(64), bytes: 5, part_bytes: 5, parts: ["a"] };
    const held = {
      state: "complete",
      revision: 1,
      holds: 1,
      references: [],
      due: Date.now() + 86_400_000,
    } as const;
    if (state.files.get(fileId) === undefined) state.files.put({ v: 1, ...content, ...held });
  }
  state.files.refer(task.owner ?? "", [], fileIds, task);
}

/** Gives the rare tasks a shared file, and all tasks as many tags as possible, which makes the index its largest. */
function withMostTerms(copy: TaskRecord, nth: number, state: State): TaskRecord {
  const tags = [...(copy.tags ?? []), ...Array.from({ length: 15 }, (_, at) => `${nth}.${at}`)];
  const input = { file_id: RARE_FILE, sha256: "0".repeat(64), bytes: 5 };
  const task = { name: `${nth}`, ...copy, tags, ...(nth < RARE && { files: { input } }) };
  addReferences(state, task);
  return task;
}

export interface HistoryOptions {
  readonly token?: string;
  /** Set for a cluster with one replica. */
  readonly isSingle?: boolean;
  /** Changes a copy before it is stored, and may add other records. */
  readonly vary?: (task: TaskRecord, nth: number, state: State) => TaskRecord;
}

/**
 * Adds `count` tasks to one replica's checkpoint, with creation times one millisecond apart, starting at
 * `began`.
 */
function fill(
  path: string,
  realId: string,
  count: number,
  began: number,
  vary: HistoryOptions["vary"],
): void {
  const disk = new Disk(false, path);
  disk.database.exec("PRAGMA synchronous = OFF");
  const store = new Store(storageOn(disk));
  const state = new State(store.openRecords());
  const [real, { checkpoint }] = [state.task(realId), store];
  assert(real?.status === "completed" && checkpoint !== undefined);
  for (let nth = 0; nth < count; nth++) {
    const copy = copyOf(real, nth, count, began);
    const task = vary?.(copy, nth, state) ?? copy;
    state.restoreTask(task);
    if (nth >= count - DELETED) state.put("content", task.content_hash, { v: 1, task_id: task.task_id });
    if (nth % 5_000 !== 4_999 && nth !== count - 1) continue;
    const { stored } = state;
    const { tasks_ended: _, ...beside } = stored;
    store.writeCheckpoint(checkpoint, state.takeChanges(beside));
  }
  disk.database.close();
}

/** Copies one replica's records to another, which keeps its own identity and log. */
async function copyRecords(from: string, to: string): Promise<void> {
  const own = `${to}.own`;
  await rename(to, own);
  await copyFile(from, to);
  const database = new DatabaseSync(to);
  database.prepare("ATTACH ? AS own").run(own);
  // The checkpoint holds the tables' totals, so it has to stay with the copied tables.
  database.exec(`DELETE FROM main.state WHERE key <> 'checkpoint';
    INSERT INTO main.state SELECT * FROM own.state WHERE key <> 'checkpoint';
    DELETE FROM main.log; INSERT INTO main.log SELECT * FROM own.log`);
  database.close();
}

/** Gives an empty cluster, which needs `BENCH`, one real task and `count` copies of it. */
export async function addHistory(
  workerd: Workerd,
  count: number,
  began: number,
  { token, isSingle, vary }: HistoryOptions = {},
): Promise<void> {
  await untilReady(workerd.url);
  const copies = isSingle ? [] : COPIES;
  const client = createClient({ url: workerd.url, token, retry_for_ms: 0 });
  const realId = await completedTask(client);
  // Reading from each replica forces it to apply the entire log, so that all checkpoints are identical.
  for (const name of [FILLED, ...copies])
    await createClient({ url: `${workerd.url}/replicas/${name}`, token }).tasks.get(realId);
  await client.cluster.checkpoint();
  await workerd.kill();
  const path = await databaseOf(workerd.directory, FILLED);
  fill(path, realId, count, began, vary);
  for (const name of copies) await copyRecords(path, await databaseOf(workerd.directory, name));
  await workerd.start();
  await untilReady(workerd.url);
}

/** Prints how long `work` took, with the text that it returns. */
async function timed(print: Print, what: string, work: () => Promise<string>): Promise<void> {
  const began = performance.now();
  const text = await work();
  const seconds = ((performance.now() - began) / 1_000).toFixed(1);
  print(`${"history".padEnd(18)} ${what.padEnd(44)} ${seconds.padStart(5)} s  ${text}`);
}

async function listAll(client: Client, filter: TaskFilter, expected: number): Promise<string> {
  const times: number[] = [];
  let [found, cursor]: [number, string | undefined] = [0, undefined];
  do {
    const began = performance.now();
    const page = await client.tasks.list({ ...filter, limit: 100, ...(cursor && { cursor }) });
    times.push(performance.now() - began);
    found += page.items.length;
    cursor = page.next_cursor;
  } while (cursor !== undefined);
  assert.equal(found, expected);
  return `${times.length} pages, median ${Math.round(median(times))} ms, slowest ${Math.round(Math.max(...times))} ms`;
}

async function change(client: Client, request: BulkRequest, expected: number): Promise<string> {
  const { matched, changed, remaining } = await changeAll(client, request, () => {});
  assert.deepEqual(
    [matched, changed, remaining],
    request.dry_run ? [expected, 0, expected] : [expected, expected, 0],
  );
  return `${matched} matched, ${changed} changed`;
}

async function deleteNewest(client: Client): Promise<string> {
  let [deleted, requests] = [0, 0];
  for (let cursor: string | undefined = "start"; cursor !== undefined && deleted < DELETED; requests++) {
    const part: BulkDone = await client.tasks.bulk({ action: "delete", filter: { tag: "newest" }, cursor });
    deleted += part.changed;
    cursor = part.next_cursor;
  }
  assert.equal(deleted, DELETED);
  return `${deleted} changed with ${requests} requests`;
}

function median(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[times.length >> 1] ?? Number.NaN;
}

/**
 * Measures submission latency while `work` runs. Submissions are sent at a fixed rate, so that a stall shows
 * up in every request that it delays.
 */
async function writeTimes(client: Client, work: () => Promise<unknown>): Promise<readonly number[]> {
  const writes: Promise<number>[] = [];
  const write = async (): Promise<number> => {
    const began = performance.now();
    await client.tasks.submit("noop", { data: crypto.randomUUID() });
    return performance.now() - began;
  };
  // An indexed search can finish before the first interval.
  writes.push(write());
  const timer = setInterval(() => writes.push(write()), WRITE_EVERY_MS);
  await work().finally(() => clearInterval(timer));
  return Promise.all(writes);
}

async function searchAndChange(client: Client, count: number, began: number, print: Print): Promise<void> {
  const at = (nth: number): string => new Date(began + nth).toISOString();
  const filters = [
    [{ status: "failed" }, RARE / 3],
    [{ circuit: "range" }, RARE],
    [{ worker_id: "rare" }, RARE],
    [{ tag: "rare" }, RARE],
    [{ name: "rare" }, RARE],
    [{ file: RARE_FILE }, RARE],
    [{ created_before: at(RARE) }, RARE],
    // The bound is exclusive, so this matches RARE - 1 copies plus the real task, which is the newest.
    [{ created_after: at(count - RARE) }, RARE],
  ] as const;
  const listed = [...filters, [{ id: idOf(began, 0) }, 1], [{ unmatched: true }, 0]] as const;
  for (const [filter, expected] of listed)
    await timed(print, `list by ${Object.keys(filter)}`, () => listAll(client, filter, expected));
  const bulk = (request: BulkRequest, expected: number): Promise<void> => {
    const what = `${request.dry_run ? "count to " : ""}${request.action} by ${Object.keys(request.filter)}`;
    return timed(print, what, () => change(client, request, expected));
  };
  for (const [filter, expected] of filters) await bulk({ action: "delete", filter, dry_run: true }, expected);
  await bulk({ action: "delete", filter: { status: "completed" }, dry_run: true }, count - RARE + 1);
  await bulk({ action: "delete", filter: { status: "failed" } }, RARE / 3);
  await bulk({ action: "retry", filter: { tag: "rare" } }, (2 * RARE) / 3);
  await bulk({ action: "cancel", filter: { circuit: "range" } }, (2 * RARE) / 3);

  const idle = median(await writeTimes(client, () => sleep(3_000)));
  const deletions: readonly (readonly [string, () => Promise<unknown>])[] = [
    ["the search", () => bulk({ action: "delete", filter: { tag: "rare" } }, (2 * RARE) / 3)],
    [`the deletion of ${DELETED} tasks`, () => timed(print, "delete in parts", () => deleteNewest(client))],
  ];
  const ratios: number[] = [];
  for (const [what, work] of deletions) {
    const times = await writeTimes(client, work);
    const ratio = median(times) / idle;
    const text = `other writes during ${what}: median ${median(times).toFixed(1)} ms, ${ratio.toFixed(1)} times that of an idle cluster; slowest ${Math.round(Math.max(...times))} ms`;
    print(`${"history".padEnd(18)} ${text}`);
    ratios.push(ratio);
  }
  assert(Math.max(...ratios) <= SLOWER_MAX, `a bulk delete slows other writes more than ${SLOWER_MAX} times`);
}

/**
 * Runs the trial with `count` finished tasks. Throws if any request fails or returns a wrong result, without
 * retrying.
 */
export async function longHistory(count: number, print: Print): Promise<void> {
  assert(count >= DELETED + RARE, `the history needs at least ${DELETED + RARE} tasks`);
  const workerd = await startWorkerd({ BENCH: "on" }, [], LIMITED, 128);
  try {
    const began = Date.now() - count - 60_000;
    await timed(print, `fill with ${count} ended tasks`, () =>
      addHistory(workerd, count, began, { vary: withMostTerms }).then(() => ""),
    );
    const client = createClient({ url: workerd.url, retry_for_ms: 0 });
    await searchAndChange(client, count, began, print);
  } catch (error) {
    throw new Error(
      `${error instanceof Error ? error.message : error}\n${workerd.logs.slice(-8).join("\n")}`,
      {
        cause: error,
      },
    );
  } finally {
    await workerd.close();
  }
}

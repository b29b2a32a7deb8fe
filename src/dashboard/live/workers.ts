/** Reads the workers, and finds those of one pool. */
import type { WorkerView } from "../../api/workers.ts";
import { pagesOf } from "../../client/pages.ts";
import { byPool, isCommandOf } from "../../state-machine/pools.ts";
import { client } from "./session.ts";

const PAGE = 500;
const WORKERS_MAX = 5_000;

export async function readWorkers(signal?: AbortSignal): Promise<readonly WorkerView[]> {
  const workers: WorkerView[] = [];
  const options = { consistency: "stale", limit: PAGE, retry_for_ms: 0, ...(signal && { signal }) } as const;
  for await (const { items } of pagesOf((from) => client.peek().workers.list({ ...options, ...from }))) {
    workers.push(...items);
    if (workers.length >= WORKERS_MAX) break;
  }
  return workers;
}

/** Returns all workers of the pool with this name, or else the one worker that has it. */
export async function readPool(name: string, signal?: AbortSignal): Promise<readonly WorkerView[]> {
  const workers = await readWorkers(signal);
  return (
    byPool(workers).get(name) ?? workers.filter((one) => one.worker_id === name || isCommandOf(name, one))
  );
}

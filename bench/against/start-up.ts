/**
 * Measures startup after `kill -9` with a backlog of tasks. The load time runs from the first request until
 * all three replicas have served a stale read, which needs no leader. The time to the first write also
 * includes process startup and an election.
 */

import { REPLICAS } from "../../test/support/cluster-controller.ts";
import { httpTo } from "../../test/support/generator.ts";
import type { Workerd } from "../../test/support/workerd.ts";
import { firstWrite, retryWhileBusy, submitBatch } from "../workloads.ts";

const SIZE = 500;
const CONCURRENCY = 4;

/** Submits the given number of tasks, which remain queued because no worker pulls them. */
export async function submitWaiting(url: string, tasks: number): Promise<void> {
  const http = httpTo(url, CONCURRENCY);
  const submit = submitBatch(http, SIZE);
  let left = tasks / SIZE;
  const fill = async (): Promise<void> => {
    while (left-- > 0) await retryWhileBusy(() => submit(0));
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, fill));
  await http.close();
}

/** Kills the process and times its restart on the same storage, which must contain queued tasks. */
export async function restart(
  troika: Workerd,
): Promise<{ readonly load_ms: number; readonly first_write_ms: number }> {
  await troika.kill();
  const started = performance.now();
  await troika.start();
  const asked = performance.now();
  for (const replica of REPLICAS) {
    const response = await fetch(`${troika.url}/replicas/${replica}/api/v1/tasks?limit=1&consistency=stale`);
    const { items } = (await response.json()) as { readonly items: readonly unknown[] };
    if (items.length !== 1) throw new Error(`${replica} does not show its tasks`);
  }
  const loadMs = performance.now() - asked;
  await firstWrite(troika.url);
  return { load_ms: loadMs, first_write_ms: performance.now() - started };
}

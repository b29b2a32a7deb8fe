/**
 * Measures a start with waiting tasks, after `kill -9`. The time to load runs from the first request until all three replicas
 * have answered a stale read, which needs no leader. The time to the first write includes the process's start and an election.
 */

import { httpTo } from "../../test/support/generator.ts";
import { REPLICAS } from "../../test/support/group.ts";
import type { Workerd } from "../../test/support/workerd.ts";
import { firstWrite, submitBatch, whenNotTooBusy } from "../workloads.ts";

const SIZE = 500;
const AT_ONCE = 4;

/** Submits so many tasks that no worker takes. */
export async function submitWaiting(url: string, tasks: number): Promise<void> {
  const http = httpTo(url, AT_ONCE);
  const submit = submitBatch(http, SIZE);
  let left = tasks / SIZE;
  const fill = async (): Promise<void> => {
    while (left-- > 0) await whenNotTooBusy(() => submit(0));
  };
  await Promise.all(Array.from({ length: AT_ONCE }, fill));
  await http.close();
}

/** Kills the process and starts it again on the same storage, in which tasks wait. */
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
  const load_ms = performance.now() - asked;
  await firstWrite(troika.url);
  return { load_ms, first_write_ms: performance.now() - started };
}

/**
 * Start-up with 100,000 tasks that wait: the process is killed with `kill -9` and started again on its storage. The figure
 * is the time to load: from the first request to when all three replicas, which share a thread here, have answered from
 * what they have read, which needs no leader. Beside it the whole group's: from the start of the process to a write that
 * is acknowledged, an election included.
 */

import { httpTo } from "../../test/support/generator.ts";
import { REPLICAS } from "../../test/support/group.ts";
import { startTroika } from "../../test/support/troika.ts";
import type { Workerd } from "../../test/support/workerd.ts";
import type { Section } from "../figure.ts";
import { firstWrite, submitBatch, whenNotTooBusy } from "../workloads.ts";

const TASKS = 100_000;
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

export const startUp: Section = {
  name: "start-up",
  async run(bench) {
    const troika = await bench.keep(startTroika());
    await submitWaiting(troika.url, TASKS);
    const loads: number[] = [];
    const writes: number[] = [];
    for (let round = 0; round < bench.rounds; round++) {
      const { load_ms, first_write_ms } = await restart(troika);
      loads.push(load_ms);
      writes.push(first_write_ms);
      const response = await fetch(`${troika.url}/metrics`);
      const waiting = /^troika_tasks\{status="pending"\} (\d+)/m.exec(await response.text())?.[1];
      if (Number(waiting) !== TASKS + round + 1) throw new Error(`${waiting} tasks wait`);
    }
    const name = "start-up with 100,000 live tasks";
    return [
      { name, unit: "ms", better: "lower", must: 2_000, goal: 500, samples: loads },
      { name: `${name}: process started → first write`, unit: "ms", better: "lower", samples: writes },
    ];
  },
};

/**
 * Rows written per task in three replicas together, by SQLite's own count: a batch of tasks that is leased, completed
 * and written to its tables to the end. Nothing is deleted for its age meanwhile.
 */

import { type Http, httpTo } from "../../test/support/generator.ts";
import { startTroika } from "../../test/support/troika.ts";
import type { Section } from "../figure.ts";
import { type Lives, live } from "../workloads.ts";
import { checkpoint, rowsWritten, vkHash } from "./task-lifecycle.ts";

/** Tasks of a batch: the smallest for which the figure has to hold, and a large one. */
const SIZES = [10, 100] as const;

/** Lives of tasks, and the rows that all replicas together wrote for each. */
export async function liveAndCountRows(
  http: Http,
  options: Parameters<typeof live>[1],
  run = live,
): Promise<Lives & { readonly rows_per_task: number }> {
  await checkpoint(http.url);
  const before = await rowsWritten(http.url);
  const lives = await run(http, options);
  await checkpoint(http.url);
  return { ...lives, rows_per_task: ((await rowsWritten(http.url)) - before) / lives.lives };
}

export const rows: Section = {
  name: "rows",
  async run(bench) {
    const troika = await bench.keep(startTroika());
    const vk_hash = await vkHash(troika.url);
    const http = await bench.keep(Promise.resolve(httpTo(troika.url, 64)));
    const samples = new Map<number, number[]>(SIZES.map((size) => [size, []]));
    for (let round = 0; round < bench.rounds; round++) {
      for (const size of SIZES) {
        const { rows_per_task } = await liveAndCountRows(http, {
          provers: 4,
          slots: 12,
          seconds: bench.seconds,
          vk_hash,
          batch: size,
        });
        samples.get(size)?.push(rows_per_task);
      }
    }
    return [...samples].map(([size, of]) => ({
      name: `rows written per task in three replicas, batches of ${size}`,
      unit: "rows",
      better: "lower" as const,
      ...(size === 10 ? { must: 12, goal: 6 } : {}),
      samples: of,
    }));
  },
};

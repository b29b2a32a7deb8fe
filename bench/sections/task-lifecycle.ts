/**
 * Compares Troika with a PostgreSQL queue on tasks from submission to completion, using no-op provers. Also
 * has helpers for counting the rows written.
 */

import { REPLICAS } from "../../test/support/cluster-controller.ts";
import { httpTo } from "../../test/support/generator.ts";
import { startTroika } from "../../test/support/troika.ts";
import type { Section } from "../figure.ts";
import { startQueue } from "../peers/queue.ts";
import { metric, processTreeCpuMs } from "../vitals.ts";
import { runLifecycles } from "../workloads.ts";

const PROVERS = 4;
const SLOTS = 12;
const CONNECTIONS = 64;

interface Round {
  readonly per_second: number;
  readonly processor_ms: number;
}

export async function fetchVkHash(url: string): Promise<string> {
  const response = await fetch(`${url}/api/v1/circuits/noop`);
  return ((await response.json()) as { readonly vk_hash: string }).vk_hash;
}

export const life: Section = {
  name: "life",
  async run(bench) {
    const troika = await bench.keep(startTroika());
    const queue = await bench.keep(startQueue());
    const vkHash = await fetchVkHash(troika.url);
    const livesAt = async (url: string, pids: readonly number[]): Promise<Round> => {
      const http = httpTo(url, CONNECTIONS);
      const before = processTreeCpuMs(pids);
      const options = { provers: PROVERS, slots: SLOTS, seconds: bench.seconds, vk_hash: vkHash };
      const { per_second, lives } = await runLifecycles(http, options).finally(() => http.close());
      return { per_second, processor_ms: (processTreeCpuMs(pids) - before) / lives };
    };
    const rounds: { readonly ours: Round; readonly theirs: Round }[] = [];
    while (rounds.length < bench.rounds)
      rounds.push({
        ours: await livesAt(troika.url, [troika.pid]),
        theirs: await livesAt(queue.url, queue.pids),
      });
    const of = (side: "ours" | "theirs", field: keyof Round) => rounds.map((round) => round[side][field]);
    const ratios = rounds.map(({ ours, theirs }) => ours.per_second / theirs.per_second);
    const name = "task lifecycle, provers that do nothing";
    const against = "task lifecycle, against the queue in PostgreSQL";
    const cost = "CPU time of such a task";
    return [
      { name, unit: "/s", better: "higher", samples: of("ours", "per_second") },
      {
        name: `${name}: queue in PostgreSQL`,
        unit: "/s",
        better: "higher",
        samples: of("theirs", "per_second"),
      },
      { name: against, unit: "x", better: "higher", samples: ratios },
      { name: cost, unit: "ms", better: "lower", samples: of("ours", "processor_ms") },
      {
        name: `${cost}: queue in PostgreSQL`,
        unit: "ms",
        better: "lower",
        samples: of("theirs", "processor_ms"),
      },
    ];
  },
};

/** Sums the rows that all replicas have written or deleted since they started, as SQLite counts them. */
export async function rowsWritten(url: string): Promise<number> {
  let rows = 0;
  for (const replica of REPLICAS) {
    const response = await fetch(`${url}/replicas/${replica}/metrics`);
    rows += metric(await response.text(), "storage_rows_written_total") ?? Number.NaN;
  }
  return rows;
}

/** Forces a checkpoint, which flushes all changed records to their tables. */
export async function checkpoint(url: string): Promise<void> {
  const response = await fetch(`${url}/api/v1/cluster/checkpoint`, { method: "POST" });
  if (!response.ok) throw new Error(`checkpoint: ${response.status} ${await response.text()}`);
  await response.body?.cancel();
}

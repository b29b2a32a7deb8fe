/**
 * Compares batch throughput across three systems: batches of 100 tasks for Troika and a PostgreSQL queue, and
 * transactions of 100 puts for etcd.
 */

import { measure, measureAt, startTroika } from "../../test/support/troika.ts";
import type { Section } from "../figure.ts";
import { startEtcd } from "../peers/etcd.ts";
import { startQueue } from "../peers/queue.ts";
import { LARGE_BACKLOG, putMany, submitBatch } from "../workloads.ts";

const SIZE = 100;
const CONNECTIONS = 16;

export const batch: Section = {
  name: "batch",
  async run(bench) {
    const troika = await bench.keep(startTroika(LARGE_BACKLOG));
    const queue = await bench.keep(startQueue());
    const etcd = await bench.keep(startEtcd());
    const load = { connections: CONNECTIONS, seconds: bench.seconds };
    const ours: number[] = [];
    const queued: number[] = [];
    const put: number[] = [];
    const ratios: number[] = [];
    for (let round = 0; round < bench.rounds; round++) {
      const batches = await measureAt(troika.url, (http) => submitBatch(http, SIZE), load);
      const inserted = await measureAt(queue.url, (http) => submitBatch(http, SIZE), load);
      const transactions = await measure(etcd.http(CONNECTIONS), (http) => putMany(http, SIZE), load);
      ours.push(SIZE * batches.per_second);
      queued.push(SIZE * inserted.per_second);
      put.push(SIZE * transactions.per_second);
      ratios.push(batches.per_second / inserted.per_second);
    }
    const what = `batches of ${SIZE}, ${CONNECTIONS} connections`;
    const against = `${what}, against the queue in PostgreSQL`;
    return [
      { name: `${what}: troika`, unit: "tasks/s", better: "higher", samples: ours },
      { name: `${what}: queue in PostgreSQL`, unit: "tasks/s", better: "higher", samples: queued },
      { name: `${what}: etcd`, unit: "puts/s", better: "higher", samples: put },
      { name: against, unit: "x", better: "higher", samples: ratios },
    ];
  },
};

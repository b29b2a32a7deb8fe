/** Measures the throughput and tail latency of writing operations to a three-replica cluster. */

import type { Measured } from "../../test/support/generator.ts";
import { measureAt, startTroika } from "../../test/support/troika.ts";
import type { Section } from "../figure.ts";
import { LARGE_BACKLOG, putOperation } from "../workloads.ts";

const CONNECTIONS = 128;

export const operations: Section = {
  name: "operations",
  async run(bench) {
    const troika = await bench.keep(startTroika(LARGE_BACKLOG));
    const load = { connections: CONNECTIONS, seconds: bench.seconds };
    const rounds: Measured[] = [];
    for (let round = 0; round < bench.rounds; round++)
      rounds.push(await measureAt(troika.url, putOperation, load));
    const name = `replicated operations, ${CONNECTIONS} connections`;
    return [
      { name, unit: "/s", better: "higher", samples: rounds.map((round) => round.per_second) },
      { name: `${name}, p99`, unit: "ms", better: "lower", samples: rounds.map((round) => round.p99_ms) },
    ];
  },
};

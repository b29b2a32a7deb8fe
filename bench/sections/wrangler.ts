/** Measures the overhead of the proxies in `wrangler dev`, which `npm start` uses. */
import { measureAt, startTroika } from "../../test/support/troika.ts";
import type { Section } from "../figure.ts";
import { LARGE_BACKLOG, submitNoop } from "../workloads.ts";
import { startWrangler } from "../wrangler.ts";

export const wrangler: Section = {
  name: "wrangler",
  async run(bench) {
    const plain = await bench.keep(startTroika(LARGE_BACKLOG));
    const dev = await bench.keep(startWrangler(3, { BENCH: "on" }));
    const rate = async (url: string): Promise<number> =>
      (await measureAt(url, submitNoop, { connections: 32, seconds: bench.seconds })).per_second;
    const samples: number[] = [];
    while (samples.length < bench.rounds) samples.push((await rate(dev.url)) / (await rate(plain.url)));
    return [
      { name: "single submissions, wrangler dev against workerd", unit: "x", better: "higher", samples },
    ];
  },
};

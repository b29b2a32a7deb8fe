/**
 * Measures throughput from submission to a verified Groth16 proof. The baseline is a PostgreSQL queue that
 * verifies with snarkjs on all cores.
 */
import { httpTo } from "../../test/support/generator.ts";
import { startTroika } from "../../test/support/troika.ts";
import type { Section } from "../figure.ts";
import { startQueue } from "../peers/queue.ts";
import { TASKS_PER_SECOND, termOf, verifiedLoad, WORKERS } from "../verified.ts";

export const verified: Section = {
  name: "verified",
  async run(bench) {
    const [troika, queue] = [await bench.keep(startTroika()), await bench.keep(startQueue())];
    const loadAt = async (url: string) =>
      verifiedLoad(await bench.keep(Promise.resolve(httpTo(url, 2 * WORKERS))));
    const [ours, theirs] = [await loadAt(troika.url), await loadAt(queue.url)];
    for (const warmUp of [ours, theirs]) await warmUp(TASKS_PER_SECOND);
    const tasks = TASKS_PER_SECOND * bench.seconds;
    const rounds: { readonly troika: number; readonly queue: number }[] = [];
    let elections = 0;
    while (rounds.length < bench.rounds) {
      const before = await termOf(troika.url);
      const seconds = await ours(tasks);
      elections += (await termOf(troika.url)) - before;
      rounds.push({ troika: tasks / seconds, queue: tasks / (await theirs(tasks)) });
    }
    const name = "tasks from submission to a verified proof";
    const better = "higher";
    return [
      { name, unit: "/s", better, samples: rounds.map(({ troika }) => troika) },
      { name: `${name}: PostgreSQL, snarkjs`, unit: "/s", better, samples: rounds.map(({ queue }) => queue) },
      {
        name: "verified tasks, against PostgreSQL with snarkjs",
        unit: "x",
        better,
        goal: 2,
        samples: rounds.map(({ troika, queue }) => troika / queue),
      },
      { name: "elections under this load", unit: "", better: "lower", must: 0, samples: [elections] },
    ];
  },
};

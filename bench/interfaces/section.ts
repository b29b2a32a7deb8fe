/**
 * Times each feature through the interfaces that users call, next to a baseline in the same run. Every row has
 * up to four cases, named like `download-cli/large/80ms`, and `--rows` selects among those names.
 */
import { type Figure, median, rounded, type Section } from "../figure.ts";
import { EACH_ROWS } from "./each.ts";
import { POOL_ROWS } from "./pool.ts";
import type { Pair, Row } from "./row.ts";
import { SEALING_ROWS } from "./sealing.ts";
import { type Link, stages } from "./stage.ts";
import { PRODUCTION_TRANSFER_ROWS, TRANSFER_ROWS } from "./transfers.ts";
import { VERIFYING_ROWS } from "./verifying.ts";
import { WAIT_ROWS } from "./waits.ts";

const ROWS: readonly Row[] = [
  ...TRANSFER_ROWS,
  ...EACH_ROWS,
  ...POOL_ROWS,
  ...SEALING_ROWS,
  ...VERIFYING_ROWS,
  ...WAIT_ROWS,
  ...PRODUCTION_TRANSFER_ROWS,
];

function casesOf(row: Row) {
  const links: readonly Link[] = row.isLocal ? ["loopback"] : ["loopback", "80ms"];
  return Object.entries({ small: 1, large: 10 }).flatMap(([scale, factor]) =>
    links.map((link) => {
      const size = factor * (link === "80ms" ? (row.smallAt80ms ?? row.small) : row.small);
      const target = size === 10 * row.small ? row.target : undefined;
      return { name: `${row.name}/${scale}/${link}`, row, size, link, target };
    }),
  );
}

/** Alternates which side goes first, so that neither always finds the caches warm. */
async function costsOf(pair: Pair, runs: number): Promise<Record<keyof Pair, number>[]> {
  const costs = [];
  for (let run = 0; run < runs; run++)
    costs.push(
      run % 2 === 0
        ? { baseline: await pair.baseline(), ours: await pair.ours() }
        : { ours: await pair.ours(), baseline: await pair.baseline() },
    );
  return costs;
}

export const interfaces: Section = {
  name: "interfaces",
  async run(bench) {
    const cases = ROWS.flatMap(casesOf).filter(({ name }) => bench.rows?.test(name) ?? true);
    if (cases.length === 0)
      throw new Error(`--rows matches none of ${ROWS.map(({ name }) => name).join(", ")}`);
    const withStage = stages(bench);
    const figures: Figure[] = [];
    for (const { name, row, size, link, target } of cases) {
      const began = performance.now();
      const costs = await withStage(row.cluster ?? "single", link, async (stage) =>
        costsOf(await row.prepare(stage, size), bench.rounds),
      );
      const ms = (side: keyof Pair) => rounded(median(costs.map((cost) => cost[side])));
      const seconds = rounded((performance.now() - began) / 1_000);
      bench.note(`${name}: ${ms("ours")} ms against ${ms("baseline")} ms, measured in ${seconds} s`);
      figures.push({
        name: `${name}, ${size} ${row.unit}, against ${row.against}`,
        unit: "x",
        better: "lower",
        ...(target !== undefined && { must: target }),
        samples: costs.map(({ ours, baseline }) => ours / baseline),
      });
    }
    return figures;
  },
};

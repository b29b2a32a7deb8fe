/**
 * Times each feature through the interfaces that users call, next to a baseline in the same run. Every row has
 * up to four cases, named like `download-cli/large/80ms`, and `--rows` selects among those names. Without
 * it, only each row's main case runs.
 */
import { type Figure, median, rounded, type Section } from "../figure.ts";
import { BACKUP_ROWS } from "./backups.ts";
import { EACH_ROWS } from "./each.ts";
import { POOL_ROWS } from "./pool.ts";
import type { Pair, Row } from "./row.ts";
import { SEALING_ROWS } from "./sealing.ts";
import { type Link, stages } from "./stage.ts";
import { STARTING_ROWS } from "./starting.ts";
import { type Outcome, summaryOf } from "./summary.ts";
import { TASK_ROWS } from "./tasks.ts";
import { PRODUCTION_TRANSFER_ROWS, TRANSFER_ROWS } from "./transfers.ts";
import { VERIFYING_ROWS } from "./verifying.ts";
import { WAIT_ROWS } from "./waits.ts";

const ROWS: readonly Row[] = [
  ...STARTING_ROWS,
  ...TRANSFER_ROWS,
  ...BACKUP_ROWS,
  ...EACH_ROWS,
  ...POOL_ROWS,
  ...SEALING_ROWS,
  ...VERIFYING_ROWS,
  ...TASK_ROWS,
  // These leave their tasks behind, so they must be the last rows on the single host.
  ...WAIT_ROWS,
  ...PRODUCTION_TRANSFER_ROWS,
];

function casesOf(row: Row) {
  const links: readonly Link[] = row.isLocal ? ["loopback"] : ["loopback", "80ms"];
  const factors = row.hasOneSize ? { large: 1 } : { small: 1, large: 10 };
  return Object.entries(factors).flatMap(([scale, factor]) =>
    links.map((link) => {
      const size = factor * (link === "80ms" ? (row.smallAt80ms ?? row.small) : row.small);
      const target = size === factors.large * row.small ? row.target : undefined;
      const isMain = !row.isExtra && scale === "large" && link === (row.mainLink ?? "loopback");
      return { name: `${row.name}/${scale}/${link}`, row, size, link, target, isMain };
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
    const cases = ROWS.flatMap(casesOf).filter(({ name, isMain }) => bench.rows?.test(name) ?? isMain);
    if (cases.length === 0)
      throw new Error(`--rows matches none of ${ROWS.map(({ name }) => name).join(", ")}`);
    const withStage = stages(bench);
    const figures: Figure[] = [];
    const outcomes: Outcome[] = [];
    for (const { name, row, size, link, target, isMain } of cases) {
      const began = performance.now();
      const costs = await withStage(row.cluster ?? "single", link, async (stage) =>
        costsOf(await row.prepare(stage, size), bench.rounds),
      );
      const ms = (side: keyof Pair) => rounded(median(costs.map((cost) => cost[side])));
      const seconds = rounded((performance.now() - began) / 1_000);
      bench.note(`${name}: ${ms("ours")} ms against ${ms("baseline")} ms, measured in ${seconds} s`);
      const samples = costs.map(({ ours, baseline }) => ours / baseline);
      if (isMain) outcomes.push({ row, ratio: median(samples) });
      figures.push({
        name: `${name}, ${size} ${row.unit}, against ${row.against}`,
        unit: "x",
        better: "lower",
        ...(target !== undefined && { must: target }),
        samples,
      });
    }
    if (outcomes.length > 0) bench.note(`The main cases:\n${summaryOf(outcomes)}`);
    return figures;
  },
};

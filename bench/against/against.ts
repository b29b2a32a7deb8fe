/**
 * `npm run bench -- --against REF` compares this checkout, including uncommitted changes, with another
 * commit. It measures the two versions alternately and reports the ratio of their speeds for each metric. A
 * metric fails if its entire 95% confidence interval lies below 0.95.
 */

import { checkOut } from "../../test/support/checkout.ts";
import { startTroika } from "../../test/support/troika.ts";
import { median, rounded } from "../figure.ts";
import { type Comparison, measureInPairs, type Side, type Start } from "./pairs.ts";
import type { Row } from "./rows.ts";
import { MIN_RATIO, PAIRS_MAX, PAIRS_MIN, type Verdict, verdictOf } from "./verdict.ts";

interface Options {
  readonly pairs: number;
  readonly json: boolean;
  note(text: string): void;
}

/** Compares this checkout with `ref`, prints the results, and returns true if any figure regressed. */
export async function compareWith(
  ref: string,
  rows: readonly Row[],
  { pairs, json, note }: Options,
): Promise<boolean> {
  if (!Number.isInteger(pairs) || pairs < PAIRS_MIN || pairs > PAIRS_MAX)
    throw new Error(`--pairs is a whole number from ${PAIRS_MIN} to ${PAIRS_MAX}`);
  const { commit, entry } = await checkOut(ref, note);
  note(`new: this checkout; old: ${commit.slice(0, 7)}; ${pairs} pairs a row`);
  note(
    "ratio: median speed of new / old (below 1: new is slower); [95 % interval: t on the pairs' log ratios]",
  );
  const starts: Record<Side, Start> = {
    new: (variables) => startTroika(variables),
    old: async (variables) =>
      Object.assign(await startTroika(variables, [], entry), { checkout: new URL("..", entry) }),
  };
  const results: Verdict["result"][] = [];
  for (const row of rows) {
    for (const comparison of await measureInPairs(row, starts, pairs)) {
      const verdict = verdictOf(comparison);
      results.push(verdict.result);
      console.log(json ? jsonOf(row, comparison, verdict) : lineOf(comparison, verdict));
    }
  }
  const count = (result: Verdict["result"]) => results.filter((each) => each === result).length;
  note(`${results.length} figures: ${count("ok")} ok, ${count("FAIL")} failed, ${count("unclear")} unclear`);
  if (count("unclear") > 0)
    note(
      `unclear: the interval reaches below ${MIN_RATIO}; repeat with more --pairs or on a quieter machine`,
    );
  return count("FAIL") > 0;
}

function lineOf({ name, unit, pairs }: Comparison, { median: ratio, interval, result }: Verdict): string {
  const medians = (["new", "old"] as const).map((side) => {
    return `${side} ${rounded(median(pairs.map((pair) => pair[side])))}${unit === "/s" ? "" : " "}${unit}`.trimEnd();
  });
  const [low, high] = interval.map((bound) => bound.toFixed(2));
  return `${name.padEnd(66)} ${ratio.toFixed(2)} [${low} … ${high}]  ${result.padEnd(7)}  ${medians.join(", ")}`;
}

function jsonOf(row: Row, { pairs, ...figure }: Comparison, verdict: Verdict): string {
  return JSON.stringify({ row: row.name, ...figure, ...verdict, pairs });
}

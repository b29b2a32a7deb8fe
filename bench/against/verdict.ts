/** The ratio of the new version's speed to the old version's, with its confidence interval. */
import { median } from "../figure.ts";
import type { Comparison } from "./pairs.ts";

/** The lowest acceptable ratio of new speed to old speed. */
export const MIN_RATIO = 0.95;
export const PAIRS_MIN = 3;
export const PAIRS_MAX = 31;

/**
 * Two-sided 95% critical values of Student's t, starting at one degree of freedom. Beyond the table, the
 * value drops by less than 0.1.
 */
const T = [
  12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.16, 2.145, 2.131,
  2.12, 2.11, 2.101, 2.093, 2.086, 2.08, 2.074, 2.069, 2.064, 2.06, 2.056, 2.052, 2.048, 2.045, 2.042,
] as const;

export interface Verdict {
  /**
   * The median ratio of speeds, new to old. Below 1 the new version is slower, whether the figure is a rate
   * or a time.
   */
  readonly median: number;
  /** The confidence interval of the mean ratio. */
  readonly interval: readonly [low: number, high: number];
  /** `unclear` means that the interval spans `MIN_RATIO`. Measuring more pairs narrows it. */
  readonly result: "ok" | "unclear" | "FAIL";
}

/**
 * Decides whether a figure regressed, using a Student's t interval on the logarithms of the pairs' ratios.
 */
export function verdictOf({ better, pairs }: Pick<Comparison, "better" | "pairs">): Verdict {
  const ratios = pairs.map((pair) => (better === "higher" ? pair.new / pair.old : pair.old / pair.new));
  const logs = ratios.map(Math.log);
  const mean = logs.reduce((sum, log) => sum + log, 0) / logs.length;
  const variance = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0) / (logs.length - 1);
  const t = T[Math.min(logs.length - 1, T.length) - 1] ?? Number.NaN;
  const half = t * Math.sqrt(variance / logs.length);
  const interval = [Math.exp(mean - half), Math.exp(mean + half)] as const;
  const result = interval[1] < MIN_RATIO ? "FAIL" : interval[0] < MIN_RATIO ? "unclear" : "ok";
  return { median: median(ratios), interval, result };
}

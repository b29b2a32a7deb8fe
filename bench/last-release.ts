/** Measures this checkout and the last release in turns, so that a change in the machine's speed affects both. */
import { commitOf, LAST_RELEASE } from "../test/release/releases.ts";
import { checkOut, type Version } from "../test/support/checkout.ts";
import type { Figure } from "./figure.ts";

/** One value from one round. Only a rate, whose unit is `/s`, is better if it is higher. */
export type Sample = readonly [name: string, unit: string, value: number];

export function checkOutRelease(note: (text: string) => void): Promise<Version> {
  return checkOut(commitOf(LAST_RELEASE), note);
}

/** Returns three figures for each kind of sample: one for each version, and their ratio within each round. */
export async function comparedFigures(
  title: string,
  rounds: number,
  measure: Readonly<Record<"current" | "release", () => AsyncIterable<Sample>>>,
): Promise<readonly Figure[]> {
  const results = new Map<string, { unit: string; current: number[]; release: number[] }>();
  const sides = ["current", "release"] as const;
  for (let round = 0; round < rounds; round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed())
      for await (const [name, unit, value] of measure[side]()) {
        const result = results.get(name) ?? { unit, current: [], release: [] };
        result[side].push(value);
        results.set(name, result);
      }
  return [...results].flatMap(([name, { unit, current, release }]) => {
    const better = unit === "/s" ? "higher" : "lower";
    const ratios = current.map((value, round) => value / (release[round] ?? Number.NaN));
    return [
      { name: `${title}: ${name}`, unit, better, samples: current },
      { name: `${title}: ${name}, last release`, unit, better, samples: release },
      { name: `${title}: ${name}, ratio`, unit: "times", better, samples: ratios },
    ] as const;
  });
}

/** Formats a violation report: the invariant, the last events, and the command that reproduces it. */
import { type Feature, type Scenario, STEPS } from "./scenario.ts";
import { type Result, simulate } from "./simulation.ts";

const LINES = 60;

/** The options of `npm run trial -- simulate` that run this scenario. */
export function argumentsOf({
  seed,
  environmentSeed,
  steps,
  only,
  without,
  bug,
  effectsOnly,
}: Scenario): string {
  return [
    ...(bug === undefined ? [] : [`--bug ${bug}`]),
    ...(effectsOnly ? ["--effects-only"] : []),
    `--seed ${seed}`,
    ...(environmentSeed > 0 ? [`--environment-seed ${environmentSeed}`] : []),
    ...(steps === STEPS ? [] : [`--steps ${steps}`]),
    ...(without.size > 0 ? [`--without ${[...without].join(",")}`] : []),
    ...(only === undefined ? [] : [`--only ${rangesOf(only)}`]),
  ].join(" ");
}

export function commandOf(scenario: Scenario): string {
  return `npm run trial -- simulate ${argumentsOf(scenario)}`;
}

/** Describes the violated invariant, along with the seed, step and time. */
export function verdictOf(
  { seed }: Scenario,
  { error, step, now }: NonNullable<Result["violation"]>,
): string {
  return `seed ${seed}, step ${step}, ${now.toFixed(2)} ms: "${error.invariant}" does not hold\n  ${error.message}`;
}

/** Runs the scenario again to show the last lines of its transcript. */
export function reportOf(scenario: Scenario, { violation, hash }: Result): string {
  if (violation === undefined) return `seed ${scenario.seed}: no violation, transcript ${hash}`;
  const { concerned } = violation.error;
  const isConcerned = (line: string) => concerned.length === 0 || concerned.some((id) => line.includes(id));
  const transcript = simulate(scenario, { recording: true }).lines ?? [];
  const shortened = scenario.environmentSeed > 0 || scenario.only !== undefined || scenario.without.size > 0;
  const whole = { ...scenario, environmentSeed: 0, steps: STEPS, without: new Set<Feature>() };
  return [
    verdictOf(scenario, violation),
    concerned.length === 0 ? "last events:" : `last events of ${concerned.join(", ")}:`,
    ...transcript.filter(isConcerned).slice(-LINES),
    `to repeat it:     ${commandOf(scenario)} --transcript`,
    ...(shortened ? [] : [`to minimize it:   ${commandOf(whole)} --minimize`]),
  ].join("\n");
}

/** Formats numbers as ranges. For example, 3, 4, 5, 6, 7 and 9 become `3-7,9`. */
export function rangesOf(numbers: ReadonlySet<number>): string {
  const ranges: string[] = [];
  let start: number | undefined;
  for (const number of [...numbers].sort((a, b) => a - b)) {
    start ??= number;
    if (numbers.has(number + 1)) continue;
    ranges.push(start === number ? `${number}` : `${start}-${number}`);
    start = undefined;
  }
  return ranges.join(",");
}

export function numbersIn(ranges: string): Set<number> {
  const numbers = new Set<number>();
  for (const range of ranges.split(",").filter((text) => text !== "")) {
    const [from, to = from] = range.split("-").map(Number);
    if (from === undefined || to === undefined || !Number.isInteger(from) || !Number.isInteger(to)) {
      throw new Error(`"${range}" is not a number or a range of numbers`);
    }
    for (let number = from; number <= to; number += 1) numbers.add(number);
  }
  return numbers;
}

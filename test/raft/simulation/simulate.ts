/**
 * Runs the simulation for one seed: `npm run trial -- simulate --seed N [--transcript|--brief] [--minimize]`.
 * Exits with status 1 if an invariant is violated.
 *
 * - `--steps`, `--environment-seed`, `--without` and `--only` describe a minimized scenario.
 * - `--bug ID` injects a fault from `test/mutation` into the core. Without `--seed`, it searches for the
 *   first seed that detects the fault.
 * - `--effects-only` skips the checks on when a leader may change the membership, so that only the
 *   consequences are detected.
 */
import { parseArgs } from "node:util";
import { mutationNamed } from "../../mutation/faults/index.ts";
import { install } from "../../mutation/install.ts";
import type { Feature, Scenario } from "./scenario.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string" },
    "environment-seed": { type: "string", default: "0" },
    steps: { type: "string" },
    without: { type: "string", default: "" },
    only: { type: "string" },
    bug: { type: "string" },
    "effects-only": { type: "boolean", default: false },
    transcript: { type: "boolean", default: false },
    brief: { type: "boolean", default: false },
    minimize: { type: "boolean", default: false },
  },
});

const { bug, "effects-only": effectsOnly } = values;
if (bug !== undefined) {
  install(bug);
  console.log(`the fault in the core: ${mutationNamed(bug).fault}`);
}
// These modules import the core, so they must be loaded after the mutation is installed.
const { formatStats } = await import("./stats.ts");
const { minimize } = await import("./minimize.ts");
const { argumentsOf, commandOf, numbersIn, reportOf, verdictOf } = await import("./report.ts");
const { STEPS, scenarioOf, FEATURES } = await import("./scenario.ts");
const { simulate } = await import("./simulation.ts");
const { essential } = await import("./transcript.ts");

const MAX_SEEDS = 10_000;

function findFailingSeed(): number {
  for (let candidate = 1; candidate <= MAX_SEEDS; candidate += 1) {
    if (simulate(scenarioOf(candidate, { effectsOnly })).violation === undefined) continue;
    console.log(`seed ${candidate} is the first that finds it`);
    return candidate;
  }
  console.log(`none of the seeds from 1 to ${MAX_SEEDS} finds it`);
  process.exit(0);
}

const seed = values.seed === undefined && bug !== undefined ? findFailingSeed() : Number(values.seed);
if (!Number.isInteger(seed)) {
  console.error("Which seed? npm run trial -- simulate --seed 42 [--transcript] [--minimize]");
  process.exit(2);
}
const without = values.without.split(",").filter((name) => name !== "");
const unknown = without.filter((name) => !FEATURES.some((feature) => feature === name));
if (unknown.length > 0) {
  console.error(`--without knows ${FEATURES.join(", ")}, not ${unknown.join(", ")}`);
  process.exit(2);
}
let scenario: Scenario = {
  seed,
  environmentSeed: Number(values["environment-seed"]),
  steps: Number(values.steps ?? STEPS),
  ...(values.only !== undefined && { only: numbersIn(values.only) }),
  without: new Set(without as Feature[]),
  ...(bug !== undefined && { bug }),
  ...(effectsOnly && { effectsOnly }),
};

const recording = values.transcript || values.brief;
let result = simulate(scenario, { recording });
if (values.minimize && result.violation !== undefined) {
  const before = result.performed.size;
  const minimized = minimize(scenario);
  ({ scenario } = minimized);
  result = simulate(scenario, { recording });
  const { runs, actions } = minimized;
  console.log(`minimized in ${runs} runs: ${actions.length} of ${before} actions are left`);
  console.log(`  (${actions.join(", ")})\n  ${commandOf(scenario)}\n`);
}
if (recording) console.log((values.brief ? essential(result.lines ?? []) : result.lines)?.join("\n"));
if (result.violation === undefined) {
  const { knobs } = result;
  console.log(`${argumentsOf(scenario)}: ${knobs.founders.length} replicas, transcript ${result.hash}`);
  console.log(formatStats(result.figures));
} else {
  console.log(values.brief ? verdictOf(scenario, result.violation) : reportOf(scenario, result));
  process.exitCode = 1;
}

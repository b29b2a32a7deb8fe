/**
 * Runs the fleet simulator for one seed or a range of seeds, and exits with 1 if an invariant is violated:
 *
 * `npm run trial -- fleet --seed N [--to M] [--plain] [--rules 9] [--finalize] [--transcript]`
 *
 * `--plain` generates single-circuit fleets whose only incidents are broken provers. `--finalize` starts on
 * an older state machine version, and upgrades mid-run.
 */
import { parseArgs } from "node:util";
import { RULES_VERSION } from "../../src/state-machine/index.ts";
import { scenarioOf, withMidRunUpgrade } from "./scenario.ts";
import { simulate } from "./simulation.ts";
import { plainScenarioOf } from "./stories.ts";

const SHOWN_MAX = 5;

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    to: { type: "string" },
    plain: { type: "boolean" },
    finalize: { type: "boolean" },
    transcript: { type: "boolean" },
    rules: { type: "string", default: String(RULES_VERSION) },
  },
});
const [first, last, rules] = [values.seed, values.to ?? values.seed, values.rules].map(Number) as [
  number,
  number,
  number,
];
if (![first, last, rules].every(Number.isInteger) || last < first || rules > RULES_VERSION) {
  console.error(
    `--seed, --to and --rules take whole numbers. --to is at least --seed, and --rules at most ${RULES_VERSION}.`,
  );
  process.exit(2);
}

let broken = 0;
let entries = 0;
const totals = new Map<string, number>();
for (let seed = first; seed <= last; seed++) {
  const drawn = values.plain ? plainScenarioOf(seed) : scenarioOf(seed);
  const scenario = values.finalize ? withMidRunUpgrade(drawn) : drawn;
  const { machines, tasks, incidents } = scenario;
  const name = `seed ${seed} (${machines.length} machines, ${tasks.length} tasks, ${incidents.length} incidents)`;
  try {
    const { violations, ends, commands } = await simulate(scenario, {
      rules,
      followed: true,
      ...(values.transcript && { transcript: console.log }),
    });
    for (const [end, count] of Object.entries(ends)) totals.set(end, (totals.get(end) ?? 0) + count);
    entries += commands;
    for (const { invariant, text } of violations.slice(0, SHOWN_MAX))
      console.log(`${name} breaks "${invariant}" ${text}`);
    broken += Number(violations.length > 0);
  } catch (cause) {
    throw new Error(`${name} throws`, { cause });
  }
}
console.log(`tasks: ${Array.from(totals, ([end, count]) => `${count} ${end}`).join(", ")}`);
console.log(`${last - first + 1 - broken} seeds passed, ${broken} failed, with ${entries} log entries`);
process.exitCode = Number(broken > 0);

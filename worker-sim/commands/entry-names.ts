/**
 * Matches circuits to entries in the provers file. An entry's name is either a circuit name or a pattern with
 * `*` wildcards.
 */
import { mayUseCircuit } from "../../src/state-machine/owners.ts";

export const isPattern = (name: string): boolean => name.includes("*");

/**
 * Returns the best matching entry for a circuit. An exact name wins, followed by the pattern with the most
 * literal characters. Ties go to the earlier entry.
 */
export function entryFor(names: Iterable<string>, circuit: string): string | undefined {
  const rank = (name: string) => (isPattern(name) ? name.replaceAll("*", "").length : Infinity);
  let best: string | undefined;
  for (const name of names)
    if (mayUseCircuit(circuit, { circuits: [name] }) && (best === undefined || rank(name) > rank(best)))
      best = name;
  return best;
}

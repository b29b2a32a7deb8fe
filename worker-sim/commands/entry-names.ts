/** The name of an entry in the provers file is a circuit's name, or a pattern in which `*` stands for any text. */
import { mayUseCircuit } from "../../src/state-machine/owners.ts";

export const isPattern = (name: string): boolean => name.includes("*");

/** Returns the entry for a circuit. An exact name wins, then the pattern with the most other characters, and then the earlier one. */
export function entryFor(names: Iterable<string>, circuit: string): string | undefined {
  const rank = (name: string) => (isPattern(name) ? name.replaceAll("*", "").length : Infinity);
  let best: string | undefined;
  for (const name of names)
    if (mayUseCircuit(circuit, { circuits: [name] }) && (best === undefined || rank(name) > rank(best)))
      best = name;
  return best;
}

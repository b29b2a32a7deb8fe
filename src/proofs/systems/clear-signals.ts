// The check of a sealed task's clear input for circuits with signals. It imports no package, because the client uses it too.

import { declaredValues, readSignals, rootOf, withQuotedIntegers } from "../signal-input.ts";
import { InvalidField } from "./system.ts";

export type PublicSignals = readonly { readonly name: string; readonly count: number }[];

export const NOT_PUBLIC =
  "is not a public signal, so in a sealed task it belongs only in the encrypted envelope";

/** @throws {InvalidField} */
export function checkClearSignals(signals: PublicSignals, input: object): void {
  const known = new Set(signals.flatMap(({ name }) => [name, rootOf(name)]));
  const refuse = (names: readonly string[], isPublic: (name: string) => boolean): void => {
    const secret = names.find((name) => !isPublic(name));
    if (secret !== undefined) throw new InvalidField(`input.${secret}`, NOT_PUBLIC);
  };
  refuse(Object.keys(input), (name) => known.has(rootOf(name)));
  const given = readSignals(withQuotedIntegers(input), "input", () => true);
  refuse([...given.keys()], (name) => known.has(name));
  // A structure that is given as a flat list has more numbers than its public fields, if some are secret.
  declaredValues(given, signals, "input");
}

// What a sealed task may have in the clear: public signals, and nothing else. The command line checks it before it sends a task, and
// the router before it stores one.

import { declaredValues, readSignals, rootOf, withQuotedIntegers } from "../signal-input.ts";
import type { Abi } from "./noir/abi.ts";
import { refuseSecretFields } from "./noir/values.ts";
import { InvalidField } from "./system.ts";

/** The parts of a definition that say what is public. Programs of zkVMs and external circuits have neither. */
export interface PublicParts {
  readonly signals?: readonly { readonly name: string; readonly count: number }[] | undefined;
  readonly abi?: Abi | undefined;
}

const NOT_PUBLIC = "is not a public signal, so a sealed task may have it only in its envelope";

/** @throws {InvalidField} */
export function checkClearInput({ signals = [], abi }: PublicParts, input: object): void {
  if (abi !== undefined) {
    refuseSecretFields(abi, input, NOT_PUBLIC);
    return;
  }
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

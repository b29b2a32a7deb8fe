// Checks a sealed task's cleartext input against the circuit's public signals. The client uses this file too,
// so it must not import any packages.

import { suggestion } from "../../util/closest-match.ts";
import { isObject } from "../../util/objects.ts";
import { InvalidField } from "../inputs/invalid-field.ts";
import { declaredValues, readSignals, rootOf, withQuotedIntegers } from "../inputs/signal-input.ts";

export type PublicSignals = readonly { readonly name: string; readonly count: number }[];

export const NOT_PUBLIC =
  "is not a public signal, so in a sealed task it belongs only in the encrypted envelope";

/** A sealed task's cleartext includes a value that the circuit doesn't make public. */
export class PrivateField extends InvalidField {}

function privateField(field: "input" | "expect", name: string, known: readonly string[]): PrivateField {
  const detail = `is not public, and a sealed task sends expect unencrypted${suggestion(name, known)}`;
  return new PrivateField(`${field}.${name}`, field === "input" ? NOT_PUBLIC : detail);
}

/** Throws `InvalidField` if `input` contains anything other than these public signals. */
export function checkClearSignals(
  signals: PublicSignals,
  input: object,
  field: "input" | "expect" = "input",
): void {
  const known = new Set(signals.flatMap(({ name }) => [name, rootOf(name)]));
  const refuse = (names: readonly string[], isPublic: (name: string) => boolean): void => {
    const secret = names.find((name) => !isPublic(name));
    if (secret !== undefined) throw privateField(field, secret, [...known]);
  };
  refuse(Object.keys(input), (name) => known.has(rootOf(name)));
  const given = readSignals(withQuotedIntegers(input), field, () => true);
  refuse([...given.keys()], (name) => known.has(name));
  // Check the lengths too. A bus that is supplied as a flat list could include private values along with its
  // public fields.
  declaredValues(given, signals, field);
}

/** Throws `InvalidField` if `expect` names anything other than the circuit's public values. */
export function checkClearExpect(signals: PublicSignals, isNoir: boolean, expect: unknown): void {
  if (!isObject(expect)) return;
  if (!isNoir && signals.length > 0) {
    checkClearSignals(signals, expect, "expect");
    return;
  }
  const known = isNoir ? ["return"] : ["prefix", "sha256", "equals"];
  const secret = Object.keys(expect).find((name) => expect[name] !== null && !known.includes(name));
  if (secret !== undefined) throw privateField("expect", secret, known);
}

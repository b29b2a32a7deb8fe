/**
 * Compares an input with its circuit before `seal` encrypts it. Afterward, only a pool can see a mistake in a
 * private signal, and it withholds the reason.
 */

import { parseExactJson } from "../api/json-file.ts";
import type { ListedInput } from "../proofs/inputs/input-list.ts";
import { InvalidField } from "../proofs/inputs/invalid-field.ts";
import {
  declaredValues,
  LEVELS_MAX,
  readSignals,
  rootOf,
  withQuotedIntegers,
} from "../proofs/inputs/signal-input.ts";
import { encodeBody, invalidValue, notSent } from "./encode.ts";

/** The fields of `circuits.get` that the check reads. */
export interface DescribedCircuit {
  readonly name: string;
  readonly signals?: readonly (ListedInput & { readonly from?: string | undefined })[] | undefined;
  readonly inputs?: readonly ListedInput[] | undefined;
  readonly artifacts?: object | undefined;
  readonly abi?: unknown;
  readonly retired?: boolean | undefined;
}

/**
 * Throws if a signal is missing, unknown or misshapen, or if a public one isn't in `clear`.
 *
 * @param hasFiles A file may supply the private signals, so we then check only the public ones.
 */
export function checkSignals(
  circuit: DescribedCircuit,
  input: object,
  clear: object,
  hasFiles: boolean,
): void {
  // Noir's inputs are typed values, not signals.
  if (circuit.abi !== undefined) return;
  const { name: circuitName, signals = [], artifacts = {} } = circuit;
  const stated = signals.filter(({ from }) => from === "input");
  const all = hasFiles ? undefined : circuit.inputs;
  const declared = all ?? stated;
  const roots = new Set(declared.map(({ name }) => rootOf(name)));
  const text = encodeBody(input);
  // circom's tools round large numbers, whereas a prover's command receives every digit.
  const values: unknown = "wasm" in artifacts ? JSON.parse(text) : withQuotedIntegers(parseExactJson(text));
  const unknown = (name: string) => new InvalidField(`input.${name}`, `is not an input of ${circuitName}`);

  try {
    const isDeclared = (name: string): boolean => roots.has(rootOf(name));
    // Report an unknown name before its value is read, because a stray field often isn't a number.
    for (const [name, value] of all ? Object.entries(Object(values)) : [])
      if (!isDeclared(name) && [value].flat(LEVELS_MAX).length > 0) throw unknown(name);
    const given = readSignals(values, "input", all ? undefined : isDeclared);
    const found = declaredValues(given, declared, "input");
    const missing = declared.find(({ name }) => !found.has(name));
    if (missing) throw new InvalidField(`input.${missing.name}`, "is missing");
    for (const [name, { length }] of all ? given : [])
      if (length > 0 && !found.has(name) && !roots.has(name)) throw unknown(name);
  } catch (error) {
    throw error instanceof InvalidField ? invalidValue(error.field, error.message) : error;
  }

  const sent = new Set(Object.keys(clear).map(rootOf));
  const hidden = stated.find(({ name }) => !sent.has(rootOf(name)));
  if (hidden) throw notSent(`${hidden.name} is a public input of ${circuitName}, so list it in public`);
}

// Finds blank strings in an input. circom reads them as 0, so a blank salt would produce a valid proof that
// hides nothing.

import { isObject } from "../../../util/objects.ts";
import { InvalidField } from "../../inputs/invalid-field.ts";
import { isBlank, LEVELS_MAX, NAME_LENGTH_MAX } from "../../inputs/signal-input.ts";
import { factsOf } from "../catalog.ts";

interface Circuit {
  readonly system?: string | undefined;
  readonly artifacts?: object | undefined;
  readonly signals?: readonly { readonly name: string; readonly from?: string | undefined }[] | undefined;
}

/** Whether circom's wasm calculates the circuit's witness. Other provers may accept text as an input. */
export function usesCircomWasm({ system = "", artifacts = {} }: Circuit): boolean {
  return factsOf(system)?.input === "signals" && "wasm" in artifacts;
}

/** The path to the first blank string in a value, such as `[2].x`. */
function blankIn(value: unknown, levels: number): string | undefined {
  if (isBlank(value)) return "";
  if (typeof value !== "object" || value === null || levels === 0) return undefined;
  for (const [key, part] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
    const rest = blankIn(part, levels - 1);
    if (rest !== undefined) return `${typeof key === "number" ? `[${key}]` : `.${key}`}${rest}`;
  }
  return undefined;
}

/**
 * Returns an error for the first blank that circom would read. The context signal is exempt, because the pool
 * overwrites it.
 */
export function blankError(circuit: Circuit, input: unknown): InvalidField | undefined {
  if (!usesCircomWasm(circuit) || !isObject(input)) return undefined;
  const context = circuit.signals?.find(({ from }) => from === "context")?.name;
  for (const [root, value] of Object.entries(input)) {
    const rest = root === context ? undefined : blankIn(value, LEVELS_MAX);
    if (rest !== undefined)
      return new InvalidField(
        `input.${(root + rest).slice(0, NAME_LENGTH_MAX)}`,
        'is blank, which circom would read as 0: supply the value, or write "0"',
      );
  }
  return undefined;
}

// The client uses this file too, so it must not import any packages.

import { isObject } from "../../util/objects.ts";
import { InvalidField } from "./invalid-field.ts";

const CONDITIONS = ["sha256", "prefix", "equals"];

/**
 * Throws `InvalidField` if an input contains a condition, as when a whole request is passed to a client that adds
 * the `input` wrapper itself. The condition would reach the prover as data, and nothing would check it.
 */
export function refuseMisplacedExpect(input: unknown): void {
  const { expect } = Object(input);
  const conditions = isObject(expect) ? Object.keys(expect) : [];
  if (conditions.length > 0 && conditions.every((name) => CONDITIONS.includes(name)))
    throw new InvalidField(
      "input.expect",
      "would be passed to the prover instead of being checked; pass expect as an option, beside the input",
    );
}

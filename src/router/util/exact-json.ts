/** Preserves how numbers were written in events and operations, so that `1.50` is returned as `1.50`. */

import { isNestedUpTo } from "../../proofs/systems/fields.ts";
import { changesSpelling, withExactNumbers, writeExactJson } from "../../util/exact-numbers.ts";

/** Maximum depth of objects and lists. Many parsers fail at a few thousand levels. */
export const NESTING_MAX = 1_000;

export interface ExactJson {
  readonly value: unknown;
  /**
   * Serializes part of the value. Returns undefined if it is nested more than {@link NESTING_MAX} levels
   * deep.
   */
  text(part: unknown, write?: (part: unknown) => string): string | undefined;
}

export function exactJson(body: { readonly value: unknown; readonly text: string }): ExactJson {
  return {
    value: withExactNumbers(body, changesSpelling),
    text: (part, write = writeExactJson) => (isNestedUpTo(NESTING_MAX, part) ? write(part) : undefined),
  };
}

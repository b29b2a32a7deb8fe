import { logWarning } from "./warnings.ts";

/**
 * Converts an option to a number, since JavaScript callers also pass strings. An unusable value is replaced
 * by `fallback` with a warning, instead of an error. Use this for options that matter only after a failure,
 * so that a mistake in one doesn't stop a program whose calls succeed.
 */
export function numberOr(fallback: number, name: string, given: unknown = fallback, min = -Infinity): number {
  if (Number(given) >= min) return Number(given);
  logWarning(`${name} was ignored, because it can't be ${given}`);
  return fallback;
}

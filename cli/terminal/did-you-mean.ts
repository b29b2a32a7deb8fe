import { closestMatch } from "../../src/util/closest-match.ts";

/** Returns a sentence to append to an error about an unknown name, or an empty string if no name is close. */
export function didYouMean(name: string, known: readonly string[]): string {
  const meant = closestMatch(name, known);
  return meant === undefined ? "" : ` Did you mean "${meant}"?`;
}

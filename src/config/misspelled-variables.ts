import { closestMatch } from "../util/closest-match.ts";

/**
 * Returns a warning for each name that looks like a misspelling of an unset setting. We ignore other unknown
 * names, which may belong to other programs.
 */
export function misspelledVariables(names: readonly string[], known: readonly string[]): readonly string[] {
  return names.flatMap((name) => {
    const meant = closestMatch(name, known);
    return meant === undefined || names.includes(meant)
      ? []
      : [`the variable ${name} is unknown and ignored; did you mean ${meant}?`];
  });
}

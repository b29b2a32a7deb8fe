/** Finds the variables that aren't settings, and the setting that each was probably meant to be. */
import { nearMiss } from "../util/closest-match.ts";

const UNIT = /_(?:MS|S|SECS?|SECONDS?|MINS?|MINUTES?|H|HOURS?|DAYS?|WEEKS?|MONTHS?|YEARS?)$/i;

export type Settings = Readonly<Record<string, unknown>>;

export interface UnknownName {
  readonly name: string;
  /** The setting that the name resembles, unless that one has a value too. An empty one doesn't count. */
  readonly meant: string | undefined;
}

/** Returns the setting that a name resembles, even behind `TROIKA_` or with another unit of time. */
function meantBy(name: string, known: readonly string[]): string | undefined {
  // Other programs name a directory after their subject, as in `RAPIDSNARK_DIR`.
  const fitting = known.filter((setting) => !name.endsWith("_DIR") || setting.endsWith("_DIR"));
  const bare = name.replace(/^TROIKA_/i, "");
  const forms = [name, bare, ...(UNIT.test(bare) ? [bare.replace(UNIT, "_MS"), bare.replace(UNIT, "")] : [])];
  return forms.map((form) => nearMiss(form, fitting)).find((meant) => meant !== undefined);
}

export function unknownNames(given: Settings, known: readonly string[]): readonly UnknownName[] {
  return Object.keys(given)
    .filter((name) => !known.includes(name))
    .map((name) => {
      const meant = meantBy(name, known);
      return { name, meant: meant !== undefined && given[meant] ? undefined : meant };
    });
}

export function ignoredText({ name, meant }: UnknownName): string {
  return `the variable ${name} is unknown and ignored${meant === undefined ? "" : `; did you mean ${meant}?`}`;
}

export function refusalText({ name, meant }: UnknownName): string {
  return `${name} is not a setting. ${meant === undefined ? "Remove it" : `Use ${meant} instead, or remove it`}.`;
}

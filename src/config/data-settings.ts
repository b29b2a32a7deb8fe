/**
 * The settings that decide who can read a cluster's data, and how long it is kept. Exports record them, and
 * imports and deployments compare them, so that neither can expose or delete data by accident.
 */
import { type Configuration, parseConfiguration } from "./configuration.ts";
import { sharedSettings } from "./shared-settings.ts";
import { type VariableName, variables } from "./variables.ts";

/** The values by name, as the `troika_setting` metric shows them. */
export type DataSettings = Readonly<Record<string, string>>;

/** The value of a limit that has no default. */
export const UNSET = "unset";
const amountOf = (value: string): number => (value === UNSET ? Infinity : Number(value));

/** Converts each setting's value to a number that is higher the more it protects. */
const PROTECTION: Readonly<Record<string, (value: string) => number>> = {
  TENANTS: (value) => Number(value === "separate"),
  RETENTION_MS: amountOf,
  EVENT_RETENTION: amountOf,
  OPERATION_TTL_MS: amountOf,
};

export const DATA_SETTINGS: readonly string[] = Object.keys(PROTECTION);

export function dataSettings(configuration: Configuration): DataSettings {
  const all = Object.entries(sharedSettings(configuration));
  return Object.fromEntries(all.filter(([name]) => DATA_SETTINGS.includes(name)));
}

/** Returns the effect of some variables. An invalid one never had any, so it counts as omitted. */
export function dataSettingsIn(given: Readonly<Record<string, unknown>>): DataSettings {
  const valid = DATA_SETTINGS.map((name) => [name, String(given[name])] as const).filter(
    ([name, text]) => variables.shape[name as VariableName].safeParse(text).success,
  );
  return dataSettings(parseConfiguration(Object.fromEntries(valid)));
}

/** Returns the names of the settings that share more or keep less `now` than they did `before`. */
export function weakened(before: DataSettings, now: DataSettings): readonly string[] {
  return Object.entries(PROTECTION).flatMap(([name, protection]) => {
    const was = before[name];
    return was === undefined || protection(now[name] ?? "") >= protection(was) ? [] : name;
  });
}

/** Lists the changes that would make the settings `now` protect as much as they did `before`. */
export function remedies(before: DataSettings, now: DataSettings): readonly string[] {
  return weakened(before, now).map((name) =>
    before[name] === UNSET ? `remove ${name}` : `set ${name} to ${before[name]}`,
  );
}

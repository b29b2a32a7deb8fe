/**
 * Refuses the mistakes that would silently leave a critical setting at its default: a near miss of its name, an
 * empty value, and the right name in the wrong place. Only the CLI checks these, because a Worker that refused its
 * settings would be down.
 */
import { Problem } from "../../process/problem.ts";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { refusalText, type Settings } from "../../src/config/unknown-names.ts";
import { unknownSettings } from "../../src/config/unknown-settings.ts";
import { variables } from "../../src/config/variables.ts";

/** The settings whose defaults can expose or delete data that the user meant to protect. */
export const CRITICAL = [
  "TENANTS",
  "JURISDICTION",
  "RETENTION_MS",
  "INPUT_RETENTION",
  "EVENT_RETENTION",
  "OPERATION_TTL_MS",
] as const;
type Critical = (typeof CRITICAL)[number];

export const isCritical = (name: string | undefined): name is Critical =>
  CRITICAL.some((one) => one === name);

/** An empty JURISDICTION is the only way to choose none. */
export const isLeftEmpty = (name: string, value: unknown): boolean =>
  value === "" && isCritical(name) && name !== "JURISDICTION";

/** Returns the effect of giving a setting this value, or undefined if the value is invalid. */
function effectOf(name: Critical, value: unknown): string | undefined {
  const text = typeof value === "number" ? String(value) : value === "" ? undefined : value;
  if (!variables.shape[name].safeParse(text).success) return undefined;
  return String(parseConfiguration({ [name]: text })[name.toLowerCase() as Lowercase<Critical>] ?? "");
}

/** Returns the value that applies if a setting is omitted, or "" if it has none. */
export const defaultOf = (name: Critical): string => effectOf(name, undefined) ?? "";

/** Whether `value` is a valid choice that the settings in effect don't make. */
export function differs(name: Critical, value: unknown, inEffect: Settings): boolean {
  const effect = value === undefined || value === "" ? undefined : effectOf(name, value);
  return effect !== undefined && effect !== effectOf(name, inEffect[name]);
}

/**
 * Describes a near miss or an empty value among the settings that Troika reads. Other unknown names may belong to an
 * application that shares the file, and mustn't keep a host from restarting.
 */
export function criticalSettingError(settings: Settings): string | undefined {
  const typo = unknownSettings(settings).find(({ meant }) => isCritical(meant));
  if (typo !== undefined) return `${refusalText(typo)} If another program needs it, set ${typo.meant} too.`;
  const empty = CRITICAL.find((name) => isLeftEmpty(name, settings[name]));
  return empty && `${empty} is empty. Give it a value, or remove it to use the default.`;
}

/** Yields every member of a parsed file at any depth. */
function* membersOf(table: unknown): Generator<readonly [string, unknown]> {
  if (typeof table !== "object" || table === null) return;
  for (const [name, value] of Object.entries(table)) {
    yield [name, value];
    yield* membersOf(value);
  }
}

/** Returns a wrangler configuration without the names in its `vars` tables, which are where settings belong. */
export function outsideVars(table: unknown): unknown {
  if (typeof table !== "object" || table === null) return table;
  const members = Object.entries(table).map(([name, value]) => [
    name,
    outsideVars(name === "vars" ? Object.values(value ?? {}) : value),
  ]);
  return Object.fromEntries(members);
}

/**
 * Throws if a place that Troika doesn't read would change a critical setting. An invalid value belongs to some other
 * program, and an equal one does no harm.
 *
 * @param home The place where settings belong.
 * @param places The content of each other place, by its description.
 * @param secrets The names of the settings whose values in effect are unknown.
 */
export function refuseMisplaced(
  inEffect: Settings,
  home: string,
  places: Settings,
  secrets: readonly string[] = [],
): void {
  for (const [place, content] of Object.entries(places))
    for (const [written, value] of membersOf(content)) {
      const name = written.replace(/^TROIKA_/, "");
      if (isCritical(name) && !secrets.includes(name) && differs(name, value, inEffect))
        throw new Problem(
          `${written} is set ${place}, where it has no effect. Set ${name} ${home} instead, or remove it.`,
        );
    }
}

/** The place that every command checks. */
export const inEnvironment = (): Settings => ({ "in the environment": process.env });

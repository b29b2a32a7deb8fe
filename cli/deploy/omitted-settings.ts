/** Keeps a deployment from weakening a cluster through a setting that is missing or in the wrong place. */
import { dirname } from "node:path";
import { Problem } from "../../process/problem.ts";
import { dataSettingsIn, weakened } from "../../src/config/data-settings.ts";
import type { Settings } from "../../src/config/unknown-names.ts";
import {
  CRITICAL,
  defaultOf,
  differs,
  inEnvironment,
  outsideVars,
  refuseMisplaced,
} from "../project/critical-settings.ts";
import { devVarsFile, readVariables } from "../project/variable-files.ts";
import type { DeployTarget } from "./deploy-target.ts";
import type { Deployed } from "./deployed.ts";
import type { Layout } from "./layout.ts";

const sectionOf = ({ environment, raw, path }: DeployTarget): string =>
  `under [${environment !== undefined && raw.env ? `env.${environment}.` : ""}vars] in ${path}`;

/** Returns the variables that a script will have, apart from the secrets that it has already. */
function variablesAfter({ vars, keepsVars }: DeployTarget, script: Deployed | undefined): Settings {
  return { ...(keepsVars && script?.vars), ...vars };
}

/** Lists the settings whose omission from `given` would share more or keep less than `before` does. */
function omittedFrom(given: Settings, before: Settings, secrets: readonly string[] = []): string {
  return weakened(dataSettingsIn(before), dataSettingsIn(given))
    .filter((name) => !(name in given) && !secrets.includes(name))
    .map((name) => `${name} = "${before[name]}"`)
    .join("\n");
}

/** @param own The deployed Worker, unless it is new or this is a dry run. */
export function requireSettingsInPlace(target: DeployTarget, own: Deployed | undefined): void {
  const local = devVarsFile(dirname(target.path), target.environment);
  const devVars = readVariables(local) ?? {};
  const places = {
    [`outside [vars] in ${target.path}`]: outsideVars(target.raw),
    ...inEnvironment(),
    "in a .env file": target.ambient,
    // A local cluster ignores the jurisdiction, so it can only be meant for a deployment.
    [`in ${local}`]: { JURISDICTION: devVars.JURISDICTION },
  };
  const given = variablesAfter(target, own);
  refuseMisplaced(given, sectionOf(target), places, own?.secrets);
  const lines = omittedFrom(given, devVars, own?.secrets);
  if (lines !== "")
    throw new Problem(
      `Some settings are only in ${local}, which isn't deployed, and their defaults would expose or delete data. Nothing was deployed. Add them ${sectionOf(target)}, with these values or the ones that you want:\n\n${lines}`,
    );
}

/** Throws if the top level makes a critical choice that an existing environment doesn't make. */
export function requireOwnChoices(target: DeployTarget, own: Deployed | undefined): void {
  const given = variablesAfter(target, own);
  // Only its absence keeps all events.
  const omitted = CRITICAL.filter((name) => name !== "EVENT_RETENTION" && !(name in given)).find(
    (name) => !own?.secrets.includes(name) && differs(name, target.raw.vars?.[name], given),
  );
  if (omitted !== undefined)
    throw new Problem(
      `The top level sets ${omitted}, but environments don't inherit variables. Set it ${sectionOf(target)} too. To use the default there, set it to "${defaultOf(omitted)}". Nothing was deployed.`,
    );
}

/** Throws if the deployment would share more or keep less than a running script, without saying so. */
export function requireNoWeakerDefault(target: DeployTarget, { existing }: Layout): void {
  for (const [script, deployed] of existing) {
    const lines = omittedFrom(variablesAfter(target, deployed), deployed.vars);
    if (lines === "" || deployed.replicas.length === 0) continue;
    throw new Problem(
      `${script} runs with settings that this deployment omits, and their defaults would expose or delete data. Nothing was deployed. Add them ${sectionOf(target)}, with these values or the ones that you want:\n\n${lines}`,
    );
  }
}

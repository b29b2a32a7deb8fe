/** Keeps a deployment from weakening a cluster through a setting that is missing or in the wrong place. */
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
import type { DeployTarget } from "./deploy-target.ts";
import type { Deployed } from "./deployed.ts";
import type { Layout } from "./layout.ts";

const sectionOf = ({ environment, raw, path }: DeployTarget): string =>
  `under [${environment !== undefined && raw.env ? `env.${environment}.` : ""}vars] in ${path}`;

/** Returns the variables that a script will have, apart from the secrets that it has already. */
function variablesAfter({ vars, keepsVars }: DeployTarget, script: Deployed | undefined): Settings {
  return { ...(keepsVars && script?.vars), ...vars };
}

/** @param own The deployed Worker, unless it is new or this is a dry run. */
export function requireSettingsInPlace(target: DeployTarget, own: Deployed | undefined): void {
  const places = {
    [`outside [vars] in ${target.path}`]: outsideVars(target.raw),
    ...inEnvironment(),
    "in a .env file": target.ambient,
  };
  refuseMisplaced(variablesAfter(target, own), sectionOf(target), places, own?.secrets);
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
    const given = variablesAfter(target, deployed);
    const dropped = weakened(dataSettingsIn(deployed.vars), dataSettingsIn(given)).filter(
      (name) => !(name in given),
    );
    if (dropped.length === 0 || deployed.replicas.length === 0) continue;
    const lines = dropped.map((name) => `${name} = "${deployed.vars[name]}"`);
    throw new Problem(
      `${script} runs with settings that this deployment omits, and their defaults would expose or delete data. Nothing was deployed. Add them ${sectionOf(target)}, with these values or the ones that you want:\n\n${lines.join("\n")}`,
    );
  }
}

/**
 * Keeps the environments of one configuration apart, such as staging and production. Wrangler lets an environment
 * inherit the top level's routes, but not its variables or bindings, and both are traps for a new cluster.
 */
import { stringify } from "smol-toml";
import type { Unstable_RawConfig as RawConfig, Unstable_RawEnvironment as Section } from "wrangler";
import { Problem } from "../../process/problem.ts";
import { S3_VARIABLES } from "../../src/config/file-store.ts";
import { defaultOf, isCritical } from "../project/critical-settings.ts";

/** The part of a deployment's target that says where its settings come from. */
export interface Source {
  readonly path: string;
  readonly raw: RawConfig;
  readonly environment: string | undefined;
}

export interface Environment {
  /** Names it in a message, as in "the environment staging". */
  readonly label: string;
  readonly script: string;
  readonly section: Section;
}

/** The variables that refer to one cluster's bucket or scripts, so that an environment mustn't copy them. */
const UNSHARED: readonly string[] = [...S3_VARIABLES, "PEERS"];

export const bucketIn = ({ r2_buckets }: Pick<Section, "r2_buckets">): string | undefined =>
  r2_buckets?.find(({ binding }: { binding: string }) => binding === "FILES")?.bucket_name;

export const queueBindingIn = ({
  queues,
}: Pick<Section, "queues">): { readonly queue?: string } | undefined =>
  queues?.producers?.find(({ binding }: { binding: string }) => binding === "FINISHED");

export const queueIn = (section: Pick<Section, "queues">): string | undefined =>
  queueBindingIn(section)?.queue;

export const routesIn = ({ routes = [], route }: Pick<Section, "routes" | "route">): readonly string[] =>
  [...routes, ...(route ? [route] : [])].map((one) => (typeof one === "string" ? one : one.pattern));

/** Lists the top level and the environments, except for the one that is being deployed. */
export function otherEnvironments({ raw, environment }: Source): readonly Environment[] {
  const { name = "troika", env = {} } = raw;
  const named = Object.entries<Section>(env)
    .filter(([key]) => key !== environment)
    .map(([key, section]) => ({
      label: `the environment ${key}`,
      script: section.name ?? `${name}-${key}`,
      section,
    }));
  return environment === undefined
    ? named
    : [{ label: "the top level", script: name, section: raw }, ...named];
}

const sharedVariables = ({ vars = {} }: RawConfig): readonly (readonly [string, unknown])[] =>
  Object.entries(vars).filter(([name]) => !UNSHARED.includes(name));

/** Returns an environment's section, with everything added that it needs from the top level. */
function completeSection(raw: RawConfig, environment: string): object {
  const own: Section = raw.env?.[environment] ?? {};
  const queue = queueIn(raw);
  const bindings =
    own.durable_objects?.bindings?.filter(({ name }: { name: string }) => name !== "REPLICA") ?? [];
  return {
    ...(routesIn(raw).length > 0 && own.route === undefined && { routes: [] }),
    ...(queue !== undefined && {
      queues: { producers: [{ binding: "FINISHED", queue: `${queue}-${environment}` }] },
    }),
    ...own,
    vars: { ...Object.fromEntries(sharedVariables(raw)), ...own.vars },
    durable_objects: { bindings: [{ name: "REPLICA", class_name: "Replica" }, ...bindings] },
  };
}

/** Builds an error that ends with the whole section to paste. */
export function incompleteEnvironment({ path, raw }: Source, environment: string, cause: string): Problem {
  const patch = { env: { [environment]: completeSection(raw, environment) } };
  const text = path.endsWith(".toml") ? stringify(patch).trim() : JSON.stringify(patch, undefined, 2);
  const step =
    raw.env?.[environment] === undefined ? "Add this section" : "Replace its section with this one";
  return new Problem(`${cause} Nothing was deployed. ${step}, and review the values:\n\n${text}`);
}

export function unknownEnvironment(source: Source, environment: string): Problem {
  return incompleteEnvironment(
    source,
    environment,
    `There is no environment ${environment} in ${source.path}.`,
  );
}

/**
 * Checks that a new cluster's environment exists, and makes every choice that the top level makes. Some settings,
 * such as the jurisdiction, can't be added later.
 * @param given The variables and secrets to deploy.
 */
export function requireCompleteEnvironment(source: Source, given: Readonly<Record<string, unknown>>): void {
  const { path, raw, environment } = source;
  if (environment === undefined) return;
  const section = raw.env?.[environment];
  if (section === undefined) throw unknownEnvironment(source, environment);
  const subject = `The environment ${environment} of ${path}`;
  // Only its absence keeps all events.
  const missing = sharedVariables(raw).flatMap(([name, value]) =>
    value === "" || name in given || name === "EVENT_RETENTION" ? [] : name,
  );
  const defaults = missing.map((name) => `${name} = "${isCritical(name) ? defaultOf(name) : ""}"`);
  if (missing.length > 0)
    throw incompleteEnvironment(
      source,
      environment,
      `${subject} omits ${missing.join(", ")}, and environments don't inherit variables. To use the defaults, write ${defaults.join(", ")}.`,
    );
  const [route] = routesIn(raw);
  if (route !== undefined && (section.routes ?? section.route) === undefined)
    throw incompleteEnvironment(
      source,
      environment,
      `${subject} has no routes, so it would take over ${route} from the top level.`,
    );
}

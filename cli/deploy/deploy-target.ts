/**
 * Determines which Worker `wrangler deploy` would change, so that our checks apply to the same one.
 *
 * Wrangler searches parent directories for its configuration, and reads the environment and Worker name from
 * flags, environment variables and `.env` files. We always pass the configuration explicitly, and resolve the
 * rest the same way wrangler does.
 */
import { resolve } from "node:path";
import type { Unstable_Config as Config, Unstable_RawConfig as RawConfig } from "wrangler";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { CRITICAL } from "../project/critical-settings.ts";
import { prepareProject } from "../project/wrangler.ts";
import { incompleteEnvironment, unknownEnvironment } from "./environments.ts";

/**
 * The environment variables that select a Worker. Workers Builds sets the last two, and
 * WRANGLER_CI_OVERRIDE_NAME renames every upload.
 */
const VARIABLES = ["CLOUDFLARE_ENV", "WRANGLER_CI_OVERRIDE_NAME", "WRANGLER_CI_MATCH_TAG"] as const;
const FLAGS = [
  "config",
  "cwd",
  "env",
  "env-file",
  "name",
  "profile",
  "secrets-file",
  "var",
  "dispatch-namespace",
] as const;
type Flag = (typeof FLAGS)[number];
type Flags = Partial<Record<Flag, string[]>>;
const API_VARIABLES = ["CLOUDFLARE_ACCOUNT_ID", "CLOUDFLARE_API_BASE_URL", "CLOUDFLARE_API_TOKEN"] as const;
type Variables = Partial<Record<(typeof VARIABLES | typeof API_VARIABLES | typeof CRITICAL)[number], string>>;
const LISTS: readonly Flag[] = ["env-file", "var"];
/** Wrangler's boolean flags that affect our checks. */
const SWITCHES = ["dry-run", "keep-vars"];
const ALIASES: Readonly<Record<string, Flag>> = { c: "config", e: "env" };

export interface DeployTarget {
  /** The absolute path of the configuration. */
  readonly path: string;
  readonly config: Config;
  readonly raw: RawConfig;
  /** The configuration's variables, merged with any `--var` flags. */
  readonly vars: Readonly<Record<string, unknown>>;
  readonly environment: string | undefined;
  /** The script name that wrangler will deploy to. */
  readonly script: string;
  /** Whether Workers Builds has overridden the name that the user chose. */
  readonly is_renamed: boolean;
  readonly isWorkersBuild: boolean;
  readonly secrets_file: string | undefined;
  /** The flags that make other wrangler commands use the same configuration and account. */
  readonly account: readonly string[];
  /** Cloudflare API settings from the environment and `.env` files. */
  readonly api: Pick<Variables, (typeof API_VARIABLES)[number]>;
  /** The critical settings that the environment and `.env` files contain, although they don't reach the Worker. */
  readonly ambient: Readonly<Record<string, unknown>>;
  /** Whether the variables that the deployment omits keep their current values. */
  readonly keepsVars: boolean;
  /** Whether there are arguments that only wrangler understands. */
  readonly hasUncheckedArgs: boolean;
  /** The arguments for `wrangler deploy`, without `--config`. */
  readonly args: readonly string[];
}

/**
 * Extracts the flags that select the Worker, including wrangler's alternative forms, such as `--e`, `-e=x`
 * and `--envFile a b`.
 */
function splitFlags(args: readonly string[]): { readonly flags: Flags; readonly rest: readonly string[] } {
  const [unread, rest, flags]: [string[], string[], Flags] = [[...args], [], {}];
  for (let arg = unread.shift(); arg !== undefined; arg = unread.shift()) {
    if (/^-(?:[ce][^=]|[a-z]+[ce]\b)|^--$/.test(arg))
      throw new UsageProblem(`"${arg}" is ambiguous. Write each flag in full, as in --env staging.`);
    const [, written = "", inline] = /^--?([\w-]+)(?:=(.*))?$/s.exec(arg) ?? [];
    const name = ALIASES[written] ?? written.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    const flag = FLAGS.find((known) => known === name);
    if (flag === undefined) {
      rest.push(SWITCHES.includes(name) && (inline ?? "true") === "true" ? `--${name}` : arg);
      continue;
    }
    const isList = LISTS.includes(flag);
    const values = inline === undefined ? [] : [inline];
    while ((isList || values.length === 0) && unread[0]?.startsWith("-") === false)
      values.push(...unread.splice(0, 1));
    if (values.length === 0) throw new UsageProblem(`--${flag} needs a value.`);
    if (!isList && flag in flags) throw new UsageProblem(`--${flag} can only be used once.`);
    flags[flag] = [...(flags[flag] ?? []), ...values];
  }
  return { flags, rest };
}

/**
 * Reads the environment as wrangler will see it, including `.env` files. Wrangler doesn't export its `.env`
 * loader, so we go through the function that loads secrets for local development.
 */
async function variablesIn(directory: string, flags: Flags): Promise<Variables> {
  const { unstable_getVarsForDev } = await import("wrangler");
  const stems = [".env", ...(flags.env ?? []).map((name) => `.env.${name}`)];
  const files = (flags["env-file"] ?? stems.flatMap((stem) => [stem, `${stem}.local`])).map((file) =>
    resolve(directory, file),
  );
  const { env } = process;
  process.env = { ...env, CLOUDFLARE_LOAD_DEV_VARS_FROM_DOT_ENV: "true" };
  try {
    const found = unstable_getVarsForDev(undefined, files, {}, undefined, true, {
      required: [...VARIABLES, ...API_VARIABLES, ...CRITICAL],
    });
    return Object.fromEntries(Object.entries(found).map(([name, { value }]) => [name, value]));
  } finally {
    process.env = env;
  }
}

/**
 * Rejects flags and environment variables that would override the script names or configurations of a rolling
 * deployment.
 */
function requireOwnNames(flags: Flags, variables: Variables): void {
  if ((flags.config ?? flags.env ?? flags.name) !== undefined)
    throw new UsageProblem("--rolling works only with wrangler.toml, without --config, --env or --name.");
  const set = VARIABLES.find((name) => variables[name]);
  if (set === undefined) return;
  const remedy =
    set === "CLOUDFLARE_ENV"
      ? "Remove it from the environment and from .env files"
      : "Workers Builds deploys only one Worker, so deploy from another CI system or from your machine";
  throw new Problem(
    `${set} is set, but --rolling needs to choose the script names. ${remedy}. Nothing was deployed.`,
  );
}

/** Whether `--keep-vars` is given, and no other argument could turn it off again. */
function hasKeepVars(args: readonly string[]): boolean {
  const mentions = args.filter(
    (arg, at) => /keep-?vars/i.test(arg) || /keep-vars,false/.test(`${args[at - 1]},${arg}`),
  );
  return mentions.length > 0 && mentions.every((arg) => arg === "--keep-vars");
}

/** Reads the configuration, and checks that it describes a Worker with replicas. */
async function read(
  path: string,
  environment: string | undefined,
): Promise<Pick<DeployTarget, "config" | "raw">> {
  const { experimental_readRawConfig, unstable_readConfig } = await import("wrangler");
  function orUnusable<Value>(parse: () => Value): Value {
    try {
      return parse();
    } catch (error) {
      throw new Problem(`wrangler cannot use ${path}: ${(error as Error).message}`);
    }
  }
  const raw = orUnusable(() => experimental_readRawConfig({ config: path }).rawConfig);
  const source = { path, raw, environment };
  // If there are no environments at all, wrangler uses the top level, and existing clusters may rely on that.
  if (environment !== undefined && raw.env && raw.env[environment] === undefined)
    throw unknownEnvironment(source, environment);
  const config = orUnusable(() =>
    unstable_readConfig({ config: path, env: environment ?? "" }, { hideWarnings: true }),
  );
  if (config.durable_objects.bindings.some(({ name }: { readonly name: string }) => name === "REPLICA"))
    return { config, raw };
  if (environment === undefined)
    throw new Problem(
      `There is no REPLICA binding in ${path}. Pass Troika's configuration with --config. Nothing was deployed.`,
    );
  throw incompleteEnvironment(
    source,
    environment,
    `There is no REPLICA binding in the environment ${environment} of ${path}, and environments don't inherit bindings.`,
  );
}

/**
 * Resolves the deployment's target from wrangler's arguments.
 * @param root Wrangler's working directory.
 */
export async function deployTarget(
  root: string,
  given: readonly string[],
  rolling: boolean,
): Promise<DeployTarget> {
  const { flags, rest } = splitFlags(given);
  if (flags["dispatch-namespace"])
    throw new UsageProblem(
      "--dispatch-namespace isn't supported, because Troika can't check a cluster inside a dispatch namespace.",
    );
  const directory = resolve(root, ...(flags.cwd ?? []));
  const variables = await variablesIn(directory, flags);
  if (rolling) requireOwnNames(flags, variables);
  const path = flags.config
    ? resolve(flags.cwd ? directory : ".", ...flags.config)
    : await prepareProject(directory);
  const environment = (flags.env?.[0] ?? variables.CLOUDFLARE_ENV) || undefined;
  const { config, raw } = await read(path, environment);
  const source = environment === undefined ? path : `the environment ${environment} of ${path}`;
  const chosen = flags.name?.[0] ?? config.name ?? (rolling ? "troika" : undefined);
  const script = variables.WRANGLER_CI_OVERRIDE_NAME ?? chosen;
  if (!script)
    throw new Problem(`The Worker has no name. Set one in ${source}, or pass --name. Nothing was deployed.`);
  const written = (names: readonly Flag[]): readonly string[] =>
    names.flatMap((name) => (flags[name] ?? []).flatMap((value) => [`--${name}`, value]));
  const pairs = (flags.var ?? [])
    .map((pair) => pair.split(":"))
    .map(([name, ...value]) => [name, value.join(":")]);
  return {
    path,
    config,
    raw,
    vars: { ...config.vars, ...Object.fromEntries(pairs) },
    environment,
    script,
    is_renamed: script !== chosen,
    isWorkersBuild: Boolean(process.env.WORKERS_CI || variables.WRANGLER_CI_MATCH_TAG),
    secrets_file: flags["secrets-file"] && resolve(directory, ...flags["secrets-file"]),
    account: ["--config", path, ...written(["cwd", "env", "env-file", "profile"])],
    api: variables,
    ambient: Object.fromEntries(CRITICAL.map((name) => [name, variables[name]])),
    keepsVars: config.keep_vars === true || hasKeepVars(rest),
    hasUncheckedArgs: rest.length > 0,
    args: [...rest, ...written(FLAGS.filter((name) => name !== "config"))],
  };
}

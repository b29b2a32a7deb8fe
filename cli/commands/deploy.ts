/**
 * `npm run deploy`: checks the configuration and the running cluster, then runs `wrangler deploy` with the given arguments. With
 * `--rolling` each replica has a script of its own, and they are deployed one after the other.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Command } from "commander";
import { worded } from "../../process/installation.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import {
  type Configuration,
  ConfigurationError,
  parseConfiguration,
} from "../../src/config/configuration.ts";
import { ROOT } from "../directories.ts";
import { prepareProject, wranglerPath, wranglerProgram } from "../project/wrangler.ts";
import { deployRolling } from "../rolling/deploy-rolling.ts";
import { RunningGroup } from "../rolling/running-group.ts";
import { scriptsOf } from "../rolling/scripts.ts";
import { requireDeployable } from "../secrets-file.ts";
import { addressOf, checkRunning, checkScripts, SKIP_FLAG } from "./running-versions.ts";
import { currentToken, orProblem } from "./target.ts";

const ROLLING_FLAG = "--rolling";
/** There is no cluster yet. */
const FIRST_FLAG = "--first";

/** Runs `wrangler deploy` with these arguments. Returns its targets, like `queue.example.com (custom domain)`. */
export type Wrangler = (args: readonly string[]) => Promise<readonly string[]>;

export interface DeployOptions {
  /** Root directory of the project. */
  readonly root: string;
  /** Own flags, and arguments for wrangler. */
  readonly args: readonly string[];
  readonly wrangler?: Wrangler;
}

/** Reads the configuration as wrangler does, but ignores `--var`. */
async function wranglerConfiguration(root: string, args: readonly string[]) {
  const { experimental_readRawConfig, unstable_readConfig } = await import("wrangler");
  const { values } = parseArgs({
    args: [...args],
    options: {
      config: { type: "string", short: "c" },
      env: { type: "string", short: "e" },
      "secrets-file": { type: "string" },
    },
    strict: false,
  });
  const { env, "secrets-file": secrets } = values;
  if (typeof secrets === "string") requireDeployable(resolve(root, secrets));
  const path = typeof values.config === "string" ? values.config : await prepareProject(root);
  const config = unstable_readConfig(
    { config: path, ...(typeof env === "string" ? { env } : {}) },
    { hideWarnings: true },
  );
  const { rawConfig: raw } = experimental_readRawConfig({ config: path });
  return { config, path, raw, chosen: [values.config, env].some((value) => value !== undefined) };
}

/** @throws {Problem} if the configuration is invalid or not safe to deploy */
export function checked(vars: Readonly<Record<string, unknown>>): Configuration {
  let configuration: Configuration;
  try {
    configuration = parseConfiguration({ ...vars });
  } catch (error) {
    if (error instanceof ConfigurationError) throw new Problem(error.message);
    throw error;
  }
  const { faults, bench, tokens } = configuration;
  if (faults)
    throw new Problem(
      "FAULTS is on, so clients could stop replicas: remove it from the configuration before you deploy.",
    );
  if (bench)
    throw new Problem(
      "BENCH is on, so the coordinator would accept empty proofs: remove it from the configuration before you deploy.",
    );
  if (tokens !== undefined)
    throw new Problem(
      "TROIKA_TOKENS is a variable, and it must be a secret: remove it from the configuration, and set it with `wrangler secret`.",
    );
  return configuration;
}

/** The addresses of the deployment, from the output file of wrangler. */
function targets(file: string): readonly string[] {
  if (!existsSync(file)) return [];
  const lines = readFileSync(file, "utf8").split("\n");
  const entries = lines
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  const found = entries.find(({ type }) => type === "deploy")?.targets;
  return Array.isArray(found) ? found.map(String) : [];
}

function runWrangler(root: string): Wrangler {
  return async (args) => {
    const scratch = mkdtempSync(join(tmpdir(), "troika-deploy-"));
    const output = join(scratch, "output.ndjson");
    try {
      const wrangler = wranglerProgram();
      const child = spawn(process.execPath, ["--no-warnings", wrangler, "deploy", ...args], {
        cwd: root,
        stdio: "inherit",
        env: { ...process.env, PATH: wranglerPath(), WRANGLER_OUTPUT_FILE_PATH: output },
      });
      const [code, signal] = (await once(child, "exit")) as [number | null, string | null];
      if (code !== 0)
        throw new Problem(`wrangler ended with ${signal ?? `exit code ${code}`}: see its output above.`);
      return targets(output);
    } finally {
      rmSync(scratch, { recursive: true, force: true });
    }
  };
}

/** Scripts that are created do not know each other yet: the replicas of a running cluster would lose each other. */
async function refuseIfRunning(url: string | undefined): Promise<void> {
  if (url === undefined) return;
  const running = await createClient({ url, retry_for_ms: 0 })
    .ready()
    .catch(() => false);
  if (running) throw new Problem(`There is a cluster at ${url} already: deploy without ${FIRST_FLAG}.`);
}

/** Asked before the first script is deployed: leadership is handed over in the middle of the deployment. */
async function requireOperator(client: Client): Promise<void> {
  const { role } = await client.session().catch((error: unknown) => {
    // An older version does not tell the role.
    if (error instanceof ClientError && error.code === "not-found") return { role: undefined };
    throw error;
  });
  if (role === undefined || role === "operator") return;
  throw new Problem(
    `Nothing was deployed, because ${ROLLING_FLAG} needs an operator's token, and TROIKA_TOKEN has the role ${role}.`,
  );
}

const ADDRESS_UNKNOWN =
  "The address of the running cluster is not known, so its versions cannot be checked: set TROIKA_URL to its address.";

export async function deploy({
  root,
  args: given,
  wrangler = runWrangler(root),
}: DeployOptions): Promise<void> {
  const own: readonly string[] = [SKIP_FLAG, ROLLING_FLAG, FIRST_FLAG];
  const [skip, rolling, first] = own.map((flag) => given.includes(flag));
  const args = given.filter((arg) => !own.includes(arg));
  const dry = args.includes("--dry-run");
  const { config, path, raw, chosen } = await wranglerConfiguration(root, args);
  const { cluster_id, replicas, location_hints, profile } = checked(config.vars);
  const where =
    location_hints.length === 0
      ? "with no LOCATION_HINTS, so they may run in the same region"
      : `in ${location_hints.join(", ")}`;
  console.log(`Cluster ${cluster_id}: ${replicas} replicas ${where}; profile ${profile}.`);
  const { routes = [], route } = config;
  const url = addressOf(process.env.TROIKA_URL, [...routes, ...(route === undefined ? [] : [route])]);
  const isNew = dry || (rolling ? first : skip);
  if (!isNew) {
    if (url === undefined)
      throw new Problem(
        `${ADDRESS_UNKNOWN} For the first deployment, add ${rolling ? FIRST_FLAG : SKIP_FLAG} instead.`,
      );
    if (!skip) console.log(await checkRunning(url, currentToken(), { args, rolling: rolling === true }));
  } else if (rolling && !dry) await refuseIfRunning(url);
  else if (!dry && url !== undefined) await checkScripts(url, currentToken());
  const urls = new Set<string>();
  const run = async (more: readonly string[]): Promise<void> => {
    for (const target of await wrangler([...more, ...args])) {
      const address = addressOf(undefined, [target.replace(/ [([].*/, "")]);
      if (address !== undefined) urls.add(address);
    }
  };
  if (rolling) {
    if (chosen)
      throw new UsageProblem(`${ROLLING_FLAG} works only with wrangler.toml, without --config and --env.`);
    const token = currentToken();
    const client = isNew || url === undefined ? undefined : createClient({ url, ...(token && { token }) });
    if (client !== undefined) await orProblem("Nothing was deployed", requireOperator(client));
    const group = client && new RunningGroup(client);
    const say = (line: string) => console.log(line);
    await orProblem(
      "The deployment stopped, and can be repeated",
      deployRolling({ raw, path, replicas, group, dry, wrangler: run, say }),
    );
    const names = scriptsOf(raw.name ?? "troika", replicas).map(({ name }) => name);
    console.log(`Each of these scripts holds a copy of the data: ${names.join(", ")}.`);
  } else await run([]);
  for (const target of urls)
    console.log(worded(`To check the deployment: TROIKA_TOKEN=… npm run smoke -- ${target}`));
}

export function deployCommand(command: Command): void {
  command
    .description("check the configuration and deploy to Cloudflare")
    .argument("[flags...]", "flags of wrangler deploy, such as --dry-run and --secrets-file")
    .option(ROLLING_FLAG, "deploy a script for each replica, one after the other")
    .option(FIRST_FLAG, `with ${ROLLING_FLAG}: there is no cluster yet`)
    .option(SKIP_FLAG, "do not ask the running cluster whether this version can read its data")
    .allowUnknownOption()
    .action((args: readonly string[]) => {
      const own = command.options.filter(
        (option) => !option.negate && command.getOptionValue(option.attributeName()),
      );
      return deploy({ root: ROOT, args: [...own.map(({ flags }) => flags), ...args] });
    });
}

/**
 * `npm run deploy`: checks the configuration and the running cluster, then runs `wrangler deploy` with the
 * given arguments. With `--rolling` each replica has a script of its own, and they are deployed one after the
 * other. If the cluster has no tokens yet, the command also creates a token and a bucket.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Command } from "commander";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { ignoring } from "../../src/client/errors.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { S3_KEYS } from "../../src/config/file-store.ts";
import { overlappingHints } from "../../src/config/regions.ts";
import { remindToFinalize } from "../cluster/finalize-reminder.ts";
import { orProblem } from "../connection/errors.ts";
import { currentToken } from "../connection/target.ts";
import { requireOwnBucket, warnOfMissingStore } from "../deploy/bucket.ts";
import { deployRolling } from "../deploy/deploy-rolling.ts";
import { deployTarget } from "../deploy/deploy-target.ts";
import { hasTokens, type ReadDeployed, readDeployed } from "../deploy/deployed.ts";
import { FirstDeployment } from "../deploy/first-deployment.ts";
import { deployedPeers, isBootstrapped, readLayout, requireSameJurisdiction } from "../deploy/layout.ts";
import { RunningGroup } from "../deploy/running-group.ts";
import { addressOf, checkRunning, checkScripts, SKIP_FLAG } from "../deploy/running-versions.ts";
import { withConfiguration } from "../deploy/temporary-configuration.ts";
import { workersDevToKeep } from "../deploy/workers-dev.ts";
import { deployedRoutes } from "../deploy/wrangler-output.ts";
import { warnOfOtherConfiguration } from "../project/other-configuration.ts";
import { wranglerPath, wranglerProgram } from "../project/wrangler.ts";
import { ROOT } from "../system/directories.ts";
import { print, warn } from "../terminal/output.ts";
import { configurationOr, requireDeployable } from "../tokens/secrets-file.ts";
import { scriptsOf } from "../worker/scripts.ts";

const ROLLING_FLAG = "--rolling";
/** Confirms that this is a first deployment, with no existing cluster. */
const FIRST_FLAG = "--first";
const SECRET = /^(?:TROIKA_TOKENS(?:_\d+)?|S3_SECRET_ACCESS_KEY)$/;

/**
 * Runs `wrangler deploy` with the given arguments, and returns the deployed routes, such as
 * `queue.example.com (custom domain)`.
 */
export type Wrangler = (args: readonly string[]) => Promise<readonly string[]>;

export interface DeployOptions {
  /** Root directory of the project. */
  readonly root: string;
  /** The command's own flags, and the arguments for wrangler. */
  readonly args: readonly string[];
  readonly wrangler?: Wrangler;
  /** Overrides how we look up existing deployments on Cloudflare. */
  readonly deployed?: ReadDeployed;
}

/**
 * Parses and validates the settings to deploy.
 * @throws {Problem} If they are invalid or unsafe for production.
 */
export function validateConfiguration(
  vars: Readonly<Record<string, unknown>>,
  secrets: Readonly<Record<string, unknown>> = {},
): Configuration {
  // Use placeholders for the S3 keys, which the script may already have from an earlier deployment.
  const earlier = Object.fromEntries(S3_KEYS.map((name) => [name, "secret"]));
  const configuration = configurationOr({ ...earlier, ...vars, ...secrets }, (text) => new Problem(text));
  const { faults, bench } = configuration;
  if (faults)
    throw new Problem(
      "FAULTS is on, so clients could stop replicas. Remove it from the configuration before you deploy.",
    );
  if (bench)
    throw new Problem(
      "BENCH is on, so the cluster would accept empty proofs. Remove it from the configuration before you deploy.",
    );
  const exposed = Object.keys(vars).find((name) => SECRET.test(name) && vars[name] !== "");
  if (exposed !== undefined)
    throw new Problem(
      `${exposed} must be a secret, not a plain variable. Move it from the configuration to a file, and pass that file with --secrets-file.`,
    );
  return configuration;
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
        throw new Problem(`wrangler failed with ${signal ?? `exit code ${code}`}. See its output above.`);
      if (args.includes("--dry-run")) return [];
      return deployedRoutes(existsSync(output) ? readFileSync(output, "utf8") : "");
    } finally {
      rmSync(scratch, { recursive: true, force: true });
    }
  };
}

/**
 * Throws if `S3_URL` is set but its credentials are missing.
 * @param deployed The names of the secrets that the script already has.
 */
function requireStoreKeys(given: Readonly<Record<string, unknown>>, deployed: readonly string[]): void {
  const missing = S3_KEYS.find((name) => !given[name] && !deployed.includes(name));
  if (given.S3_URL && missing !== undefined)
    throw new Problem(
      `${missing} is not set, but S3_URL needs it. Add it to the file that you pass with --secrets-file.`,
    );
}

/**
 * Checks for an operator token up front, because a rolling deployment needs one to transfer leadership
 * partway through.
 */
async function requireOperator(client: Client): Promise<void> {
  // Older releases don't report the role.
  const { role } = (await client.session().catch(ignoring("not-found"))) ?? {};
  if (role === undefined || role === "operator") return;
  throw new Problem(
    `${ROLLING_FLAG} requires an operator token, but yours has the ${role} role. Set TROIKA_TOKEN to an operator token. Nothing was deployed.`,
  );
}

const ADDRESS_UNKNOWN =
  "To check that this release can read the running cluster's data, set TROIKA_URL to its address and TROIKA_TOKEN to one of its tokens.";

export async function deploy({
  root,
  args: given,
  wrangler = runWrangler(root),
  deployed,
}: DeployOptions): Promise<void> {
  const flags: readonly string[] = [SKIP_FLAG, ROLLING_FLAG, FIRST_FLAG];
  const [skip, rolling, first] = flags.map((flag) => given.includes(flag));
  const forWrangler = given.filter((arg) => !flags.includes(arg));
  const target = await deployTarget(root, forWrangler, rolling === true);
  const { config, path, vars, environment, script, account, secrets_file } = target;
  const dry = target.args.includes("--dry-run");
  const secrets = secrets_file === undefined ? {} : requireDeployable(secrets_file);
  const { cluster_id, replicas, location_hints, jurisdiction, profile } = validateConfiguration(
    vars,
    secrets,
  );
  const where =
    location_hints.length === 0
      ? "with no LOCATION_HINTS, so they may run in the same region"
      : `in ${location_hints.join(", ")}`;
  console.log(`Cluster ${cluster_id}: ${replicas} replicas ${where}; profile ${profile}.`);
  print(`Worker ${script}, from ${path}${environment === undefined ? "" : `, environment ${environment}`}.`);
  warnOfOtherConfiguration(path);
  if (jurisdiction !== undefined) console.log(`The replicas stay in the jurisdiction ${jurisdiction}.`);
  const overlap = overlappingHints(location_hints);
  if (overlap !== undefined)
    console.log(`Warning: the replicas with the hints ${overlap.join(" and ")} may run in the same region.`);
  const { routes = [], route } = config;
  const url = addressOf(process.env.TROIKA_URL, [...routes, ...(route === undefined ? [] : [route])]);
  const read = deployed ?? readDeployed(root, account);
  const fetchLayout = () => readLayout(read, script, rolling ? replicas : 1);
  // With any of these flags, skip the automatic setup. The user is responsible for tokens and the file store.
  const known = dry || skip || first || secrets_file !== undefined ? undefined : await fetchLayout();
  const founding = known && (await FirstDeployment.of(target, known, read));
  // An unfinished single-script deployment may already have bootstrapped the cluster. Moving its replicas
  // into separate scripts requires a token, so that setup must be finished first.
  if (founding && rolling && isBootstrapped(known, cluster_id) && !deployedPeers(known, cluster_id))
    throw new Problem(
      `${script} was uploaded as a single script, and its setup isn't complete. Deploy once without ${ROLLING_FLAG}, then again with it. Nothing was deployed.`,
    );
  const isNew = dry || founding !== undefined || (rolling ? first : skip);
  if (!isNew) {
    if (url === undefined)
      throw new Problem(
        known === undefined
          ? `${ADDRESS_UNKNOWN} For the first deployment, add ${rolling ? FIRST_FLAG : SKIP_FLAG} instead.`
          : `${ADDRESS_UNKNOWN} If the cluster is down and you know that this release is compatible, add ${SKIP_FLAG}.`,
      );
    if (!skip)
      console.log(await checkRunning(url, currentToken(), { args: target.args, rolling: rolling === true }));
  } else if (!rolling && !dry && !founding && url !== undefined) await checkScripts(url, currentToken());
  const layout = dry ? { replicas, existing: new Map() } : (known ?? (await fetchLayout()));
  requireSameJurisdiction(layout, cluster_id, jurisdiction);
  const own = layout.existing.get(script);
  if (target.is_renamed && own?.replicas.length === 0)
    throw new Problem(
      `WRANGLER_CI_OVERRIDE_NAME is set, so wrangler would replace the Worker ${script}, which isn't Troika. Create a separate build for Troika. If you do want to replace that Worker, add --name ${script}. Nothing was deployed.`,
    );
  if (!dry) requireStoreKeys({ ...vars, ...secrets }, own?.secrets ?? []);
  if (!rolling && layout.replicas > 1 && !dry)
    throw new Problem(
      `The replicas of ${script} are in several scripts, and deploying only one would disconnect them. To update them all, add ${ROLLING_FLAG}. Nothing was deployed.`,
    );
  if (rolling && first && isBootstrapped(layout, cluster_id))
    throw new Problem(
      `The cluster ${cluster_id} already exists. To update it, deploy without ${FIRST_FLAG}.`,
    );
  if (!dry) requireOwnBucket({ ...target, vars: { ...vars, ...secrets } }, own);
  if (!dry && !founding) warnOfMissingStore({ ...target, vars: { ...vars, ...secrets } }, own);
  // An unfinished first deployment has no users yet, so its workers.dev setting needn't be preserved.
  const workersDev =
    own && (!founding || founding.isAdopted) && !deployed ? await workersDevToKeep(root, target) : undefined;
  // Reload the configuration, because `prepare` may have changed it.
  const { raw: written, args } = founding
    ? await deployTarget(
        root,
        [...forWrangler, ...(await founding.prepare(root, jurisdiction))],
        rolling === true,
      )
    : target;
  const raw = workersDev === undefined ? written : { ...written, workers_dev: workersDev };
  const urls = new Set<string>();
  // A dry run skipped the safety checks, so append `--dry-run` last to override a possible `--dry-run false`.
  const run = async (more: readonly string[]): Promise<void> => {
    for (const route of await wrangler([...more, ...args, ...(dry ? ["--dry-run"] : [])])) {
      const address = addressOf(undefined, [route.replace(/ [([].*/, "")]);
      if (address !== undefined) urls.add(address);
    }
  };
  if (rolling) {
    const token = currentToken();
    const client = isNew || url === undefined ? undefined : createClient({ url, ...(token && { token }) });
    if (client !== undefined) await orProblem("Nothing was deployed", requireOperator(client));
    const group = client && new RunningGroup(client);
    const say = (line: string) => console.log(line);
    await orProblem(
      "The deployment is incomplete. Rerun the command to continue",
      deployRolling({ raw, path, ...layout, cluster_id, group, dry, wrangler: run, say }),
    );
    const names = scriptsOf(script, layout.replicas).map(({ name }) => name);
    console.log(`Each of these scripts holds a copy of the data: ${names.join(", ")}.`);
  } else if (raw === written) await run(["--config", path]);
  else await withConfiguration(path, script, raw, (file) => run(["--config", file]));
  if (founding !== undefined) return founding.finish([...urls]);
  if (!dry && secrets_file === undefined && ![...layout.existing.values()].some(hasTokens))
    warn(
      `${script} has no tokens, so it rejects all requests. To create one, deploy again without ${first ? FIRST_FLAG : SKIP_FLAG}.`,
    );
  if (!isNew && url !== undefined) await remindToFinalize(createClient({ url }).health());
  for (const address of urls)
    console.log(`To check the deployment: TROIKA_TOKEN=… ${commandLine("smoke")} ${address}`);
}

export function deployCommand(command: Command): void {
  command
    .argument("[flags...]", "flags for wrangler deploy, such as --dry-run and --secrets-file")
    .option(ROLLING_FLAG, "deploy each replica as a separate script, one at a time")
    .option(FIRST_FLAG, `with ${ROLLING_FLAG}: create a new cluster`)
    .option(SKIP_FLAG, "skip checking that this version can read the running cluster's data")
    .allowUnknownOption()
    .action((args: readonly string[]) => {
      const own = command.options.filter(
        (option) => !option.negate && command.getOptionValue(option.attributeName()),
      );
      return deploy({ root: ROOT, args: [...own.map(({ flags }) => flags), ...args] });
    });
}

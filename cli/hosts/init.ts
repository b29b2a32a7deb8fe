/**
 * `hosts init`: writes a directory for each host, and one for the certificate authority that stays with the
 * operator.
 */

import { randomBytes } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { bareHost } from "../../process/addresses.ts";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { commandLine } from "../../process/installation.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { isLoopback } from "../../src/api/loopback.ts";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { sharedKey } from "../../src/config/shared-key.ts";
import { storeDirectory } from "../disk-store/objects.ts";
import { listeningHost, urlHost } from "../host-settings/public-names.ts";
import {
  type HostSettings,
  noTokensWarning,
  readSettings,
  readVariables,
  requireSafe,
} from "../host-settings/settings.ts";
import { inEnvironment, refuseMisplaced } from "../project/critical-settings.ts";
import { listeningAt } from "../server/host-process.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { configurationIn, configurationOr, requireKnownSettings } from "../tokens/secrets-file.ts";
import { ensureCa, issueCertificate } from "./certificates.ts";
import { installedHost } from "./record.ts";
import { storeWarnings } from "./store-address.ts";
import { systemdUnit } from "./systemd-unit.ts";

export interface InitOptions {
  readonly directory: string;
  /** Defaults to the previous run's ID, or `troika`. */
  readonly cluster_id: string | undefined;
  /**
   * The peer address of each replica. Replicas that aren't listed keep their addresses from the previous run.
   */
  readonly peers: Readonly<Record<string, string>>;
  /** The client port on every host. Defaults to the previous run's port, or 8443. */
  readonly publicPort: number | undefined;
  /** The names that clients use. Defaults to those of the previous run. */
  readonly public_names?: readonly string[] | undefined;
  /** The path of a file with the cluster's settings, including its tokens. */
  readonly variables: string | undefined;
  /** When migrating a running cluster, the address of its replicas until they have moved to the hosts. */
  readonly from?: string | undefined;
  /** Set when creating a new directory for an existing cluster. */
  readonly is_joining?: boolean;
}

/**
 * We generate keys for all of these replica names up front, so that adding a host doesn't change the other
 * hosts' files.
 */
const NAMES = Array.from({ length: 9 }, (_, index) => `coordinator-${index + 1}`);
const SECRET_BYTES = 32;
const CLUSTER_ID = "troika";
export const PUBLIC_PORT = 8443;

const writeSecret = (path: string, text: string) => writeAtomically(new Map([[path, text]]), 0o600);

/**
 * Requires the standard replica names for a new cluster, because the first replica must find all the others
 * before it bootstraps.
 */
function requireInitialMembers(names: readonly string[]): void {
  const usual = names.map((_, index) => `coordinator-${index + 1}`);
  if (![1, 3, 5, 7].includes(names.length) || usual.some((name) => !names.includes(name)))
    throw new UsageProblem(
      "A new cluster needs 1, 3, 5 or 7 replicas, numbered from coordinator-1 without gaps. Pass one --name for each, such as --name coordinator-1=https://10.0.0.1:9443.",
    );
}

/** The keys that the host of `replica` shares with each other host. */
export function keysOf(secret: string, replica: string, more: readonly string[] = []): HostSettings["keys"] {
  return Object.fromEntries(
    [...NAMES, ...more].map((name) => [name, sharedKey(secret.trim(), replica, name)]),
  );
}

/**
 * Checks that peer addresses are secure and distinct, use the same scheme, and don't conflict with the client
 * port.
 */
export function requireAddresses(urls: readonly string[], publicPort: number): void {
  for (const url of urls) requireSafe(url);
  if (new Set(urls).size < urls.length)
    throw new UsageProblem("Two replicas have the same address. Give each its own host or port.");
  if (new Set(urls.map((url) => new URL(url).protocol)).size > 1)
    throw new UsageProblem("The addresses mix http:// and https://. Use the same scheme for all hosts.");
  const taken = urls.find((url) => listeningAt(url).port === publicPort);
  if (taken !== undefined)
    throw new UsageProblem(
      `${taken} uses the port for clients, ${publicPort}. Use another port between hosts, such as 9443, or change --public-port.`,
    );
}

async function clusterSecret(authority: string): Promise<string> {
  const path = join(authority, "cluster.key");
  if (!existsSync(path)) await writeSecret(path, randomBytes(SECRET_BYTES).toString("hex"));
  return readFileSync(path, "utf8");
}

function checkedVariables(path: string | undefined, loopback: boolean): Readonly<Record<string, string>> {
  if (path !== undefined && !existsSync(path)) throw new Problem(`${path} doesn't exist.`);
  const variables = path === undefined ? {} : readVariables(path);
  requireKnownSettings(path ?? "", variables);
  if (configurationIn(path ?? "", variables).tokens === undefined && !loopback)
    throw new Problem(
      `A cluster that other machines can reach needs an operator token. Create one with \`${commandLine("token ops operator --file variables.json")}\`, and add --variables variables.json.`,
    );
  refuseMisplaced(variables, `in ${path ?? "a file for --variables"}`, inEnvironment());
  return variables;
}

/** Reads each host's settings from a previous run of `hosts init`. */
function earlierSettings(directory: string): readonly HostSettings[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory)
    .filter((name) => existsSync(join(directory, name, "host.json")))
    .map((name) => readSettings(join(directory, name)));
}

/**
 * Chooses the cluster ID, and rejects any change to it. With a different ID, the replicas wouldn't find their
 * data and would bootstrap a new cluster.
 */
function clusterIdOf(given: string | undefined, earlier: HostSettings | undefined): string {
  if (earlier === undefined || given === undefined || given === earlier.cluster_id)
    return given ?? earlier?.cluster_id ?? CLUSTER_ID;
  throw new UsageProblem(
    `These hosts belong to the cluster ${earlier.cluster_id}, not ${given}. To create a new cluster, use a new directory.`,
  );
}

/**
 * Creates or updates the hosts' directories, and returns warnings for the operator. Options that aren't
 * specified keep their previous values, because a host with an incomplete peer list could bootstrap a
 * separate cluster.
 */
export async function initHosts(options: InitOptions): Promise<readonly string[]> {
  const { directory, variables, from } = options;
  const earlier = earlierSettings(directory);
  const clusterId = clusterIdOf(options.cluster_id, earlier[0]);
  configurationOr({ CLUSTER_ID: clusterId }, (message) => new UsageProblem(message));
  const publicPort = options.publicPort ?? (earlier[0] ? listeningAt(earlier[0].public).port : PUBLIC_PORT);
  const known = earlier.map(({ replica, peers }): [string, string] => [replica, peers[replica] ?? ""]);
  const peers = { ...Object.fromEntries(known), ...options.peers };
  const names = Object.keys(peers);
  const urls = Object.values(peers);
  const addresses = from === undefined ? urls : [...urls, from];
  if (from !== undefined) requireSafe(from);
  requireAddresses(urls, publicPort);
  const secure = urls.every((url) => url.startsWith("https:"));
  const authority = join(directory, "authority");
  const isNew = earlier.length === 0 && options.is_joining !== true;
  if (isNew) requireInitialMembers(names);
  const publicNames = options.public_names ?? earlier[0]?.public_names ?? [];
  if (publicNames.length > 0 && !secure)
    throw new UsageProblem("--public-name needs addresses that begin with https://.");
  // A server created by `hosts install` keeps its tokens in a single file. Read that one, since a copy here
  // would go stale.
  const installed = installedHost(directory);
  const homes = installed ? [installed.directory] : names.map((name) => join(directory, name));
  const existing = homes.map((home) => join(home, "variables.json")).find(existsSync);
  if (installed && variables !== undefined && resolve(variables) !== existing)
    throw new UsageProblem(
      `These hosts take their settings from ${installed.directory}, so leave out --variables.`,
    );
  const file = variables ?? existing;
  const isLocal = [...urls.map((url) => new URL(url).hostname), ...publicNames.map(urlHost)].every(
    isLoopback,
  );
  const given = await asOwnerOf(file ?? directory, () => checkedVariables(file, isLocal));
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  ignoreInGit(directory, ["/authority/", ...names.map((name) => `/${name}/`)]);
  mkdirSync(authority, { recursive: true, mode: 0o700 });
  const secret = await clusterSecret(authority);
  if (secure) await ensureCa(authority, clusterId);

  for (const [replica, url] of Object.entries(peers)) {
    const own = join(directory, replica);
    const tls = join(own, "tls");
    mkdirSync(own, { recursive: true, mode: 0o700 });
    // Give each host's directory its own .gitignore, because it will be copied to another machine.
    ignoreInGit(own);
    if (isNew && names.length === 1 && from === undefined && !given.S3_URL)
      mkdirSync(storeDirectory(own), { recursive: true, mode: 0o700 });
    const { protocol, hostname } = new URL(url);
    const settings: HostSettings = {
      v: 1,
      replica,
      cluster_id: clusterId,
      public: `${protocol}//${listeningHost(hostname, publicNames, names.length)}:${publicPort}`,
      ...(publicNames.length > 0 && { public_names: publicNames }),
      peers,
      ...(from === undefined ? {} : { from }),
      keys: keysOf(secret, replica, names),
    };
    await writeSecret(join(own, "host.json"), `${JSON.stringify(settings, undefined, 2)}\n`);
    if (replica !== installed?.replica)
      await writeSecret(join(own, "variables.json"), `${JSON.stringify(given, undefined, 2)}\n`);
    writeFileSync(join(own, "troika.service"), systemdUnit(replica));
    if (!secure) continue;
    await issueCertificate(authority, tls, { replica, hostname: bareHost(new URL(url)) }, publicNames);
    copyFileSync(join(authority, "ca.pem"), join(tls, "ca.pem"));
  }
  const tokens = parseConfiguration(given).tokens === undefined ? [noTokensWarning(addresses)] : [];
  return [...tokens, ...storeWarnings(given.S3_URL, urls)];
}

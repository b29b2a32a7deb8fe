/** `hosts init`: writes a directory for each host, and one for the certificate authority that stays with the operator. */

import { randomBytes } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { writeWhole } from "../../process/files/write-whole.ts";
import { commandLine } from "../../process/installation.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { isLoopback } from "../../src/api/loopback.ts";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { sharedKey } from "../../src/config/shared-key.ts";
import { bareHost } from "../../worker-sim/artifacts/proxy.ts";
import { storeFolder } from "../disk-store/folder.ts";
import { listeningHost, urlHost } from "../host-settings/public-names.ts";
import {
  type HostSettings,
  noTokensWarning,
  readSettings,
  readVariables,
  requireSafe,
} from "../host-settings/settings.ts";
import { listeningAt } from "../server/host-process.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { configurationIn, configurationOr } from "../tokens/secrets-file.ts";
import { ensureAuthority, issueCertificate } from "./certificates.ts";
import { installedHost } from "./record.ts";
import { storeWarnings } from "./store-address.ts";
import { systemdUnit } from "./systemd-unit.ts";

export interface InitOptions {
  readonly directory: string;
  /** The default is the id of the earlier call, or `troika`. */
  readonly cluster_id: string | undefined;
  /** Address of each replica's host for the other hosts. An earlier call has given those that are missing. */
  readonly peers: Readonly<Record<string, string>>;
  /** Clients reach every host at this port. The default is the port of the earlier call, or 8443. */
  readonly publicPort: number | undefined;
  /** The default is the names of the earlier call. */
  readonly public_names?: readonly string[] | undefined;
  /** File with variables, among them the tokens. */
  readonly variables: string | undefined;
  /** Address at which the replicas of a running cluster are reached until they have moved to the hosts. */
  readonly from?: string | undefined;
  /** The folder is new, but its cluster exists. */
  readonly is_joining?: boolean;
}

/** Hosts get keys for replicas with these names in advance, so that one can be added without a change of the others' files. */
const NAMES = Array.from({ length: 9 }, (_, index) => `coordinator-${index + 1}`);
const SECRET_BYTES = 32;
const CLUSTER_ID = "troika";
export const PUBLIC_PORT = 8443;

const writeSecret = (path: string, text: string) => writeWhole(new Map([[path, text]]), 0o600);

/** The first replica bootstraps the group when it knows all others, so a new cluster needs their usual names. */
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

/** @param urls where the hosts reach each other */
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
  if (configurationIn(path ?? "", variables).tokens === undefined && !loopback)
    throw new Problem(
      `A cluster that other machines can reach needs an operator token. Create one with \`${commandLine("token ops operator --file variables.json")}\`, and add --variables variables.json.`,
    );
  return variables;
}

/** The settings that an earlier call has written, one for each host. */
function earlierSettings(directory: string): readonly HostSettings[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory)
    .filter((name) => existsSync(join(directory, name, "host.json")))
    .map((name) => readSettings(join(directory, name)));
}

/** With another id, the replicas would not find their data, and bootstrap a new cluster. */
function clusterIdOf(given: string | undefined, earlier: HostSettings | undefined): string {
  if (earlier === undefined || given === undefined || given === earlier.cluster_id)
    return given ?? earlier?.cluster_id ?? CLUSTER_ID;
  throw new UsageProblem(
    `These hosts belong to the cluster ${earlier.cluster_id}, not ${given}. To create a new cluster, use a new directory.`,
  );
}

/**
 * Keeps what an earlier call has written, and changes only what is given. A host that does not know all others could bootstrap a cluster
 * of its own. Returns warnings for the operator.
 */
export async function initHosts(options: InitOptions): Promise<readonly string[]> {
  const { directory, variables, from } = options;
  const earlier = earlierSettings(directory);
  const cluster_id = clusterIdOf(options.cluster_id, earlier[0]);
  configurationOr({ CLUSTER_ID: cluster_id }, (sentence) => new UsageProblem(sentence));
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
  const public_names = options.public_names ?? earlier[0]?.public_names ?? [];
  if (public_names.length > 0 && !secure)
    throw new UsageProblem("--public-name needs addresses that begin with https://.");
  // A server that `hosts install` has created has one file of tokens. A copy in this folder would become outdated.
  const installed = installedHost(directory);
  const homes = installed ? [installed.directory] : names.map((name) => join(directory, name));
  const existing = homes.map((home) => join(home, "variables.json")).find(existsSync);
  if (installed && variables !== undefined && resolve(variables) !== existing)
    throw new UsageProblem(
      `These hosts take their settings from ${installed.directory}, so leave out --variables.`,
    );
  // An existing cluster keeps its retention of inputs.
  const { INPUT_RETENTION } =
    existing === undefined
      ? { INPUT_RETENTION: options.is_joining ? undefined : "until-proved" }
      : await asOwnerOf(existing, () => readVariables(existing));
  const file = variables ?? existing;
  const isLocal = [...urls.map((url) => new URL(url).hostname), ...public_names.map(urlHost)].every(
    isLoopback,
  );
  const given = await asOwnerOf(file ?? directory, () => checkedVariables(file, isLocal));
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  ignoreInGit(directory, ["/authority/", ...names.map((name) => `/${name}/`)]);
  mkdirSync(authority, { recursive: true, mode: 0o700 });
  const secret = await clusterSecret(authority);
  if (secure) await ensureAuthority(authority, cluster_id);

  for (const [replica, url] of Object.entries(peers)) {
    const own = join(directory, replica);
    const tls = join(own, "tls");
    mkdirSync(own, { recursive: true, mode: 0o700 });
    // This directory is copied to another machine.
    ignoreInGit(own);
    if (isNew && names.length === 1 && from === undefined && !given.S3_URL)
      mkdirSync(storeFolder(own), { recursive: true, mode: 0o700 });
    const { protocol, hostname } = new URL(url);
    const settings: HostSettings = {
      v: 1,
      replica,
      cluster_id,
      public: `${protocol}//${listeningHost(hostname, public_names, names.length)}:${publicPort}`,
      ...(public_names.length > 0 && { public_names }),
      peers,
      ...(from === undefined ? {} : { from }),
      keys: keysOf(secret, replica, names),
    };
    await writeSecret(join(own, "host.json"), `${JSON.stringify(settings, undefined, 2)}\n`);
    if (replica !== installed?.replica)
      await writeSecret(
        join(own, "variables.json"),
        `${JSON.stringify({ INPUT_RETENTION, ...given }, undefined, 2)}\n`,
      );
    writeFileSync(join(own, "troika.service"), systemdUnit(replica));
    if (!secure) continue;
    await issueCertificate(authority, tls, { replica, hostname: bareHost(new URL(url)) }, public_names);
    copyFileSync(join(authority, "ca.pem"), join(tls, "ca.pem"));
  }
  const tokens = parseConfiguration(given).tokens === undefined ? [noTokensWarning(addresses)] : [];
  return [...tokens, ...storeWarnings(given.S3_URL, urls)];
}

/**
 * Runs a host's workerd process, and restarts it if it exits, the clock jumps backward or its database turns
 * out to be corrupt.
 */

import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { isIP } from "node:net";
import { basename, dirname, join, relative } from "node:path";
import { readText } from "../../process/files/read-json.ts";
import type { Guarded } from "../../process/guarded.ts";
import { Problem } from "../../process/problem.ts";
import { isLoopback } from "../../src/api/loopback.ts";
import { ownClientUrls } from "../host-settings/public-names.ts";
import { HOST_CERTIFICATE, type HostSettings, PUBLIC_CERTIFICATE } from "../host-settings/settings.ts";
import { restartOnClockJump } from "../system/clock-watch.ts";
import { SERVED_CERTIFICATE } from "../system/paths.ts";
import { type Supervisor, supervise } from "../system/supervisor.ts";
import { peersOf } from "../worker/scripts.ts";
import { watchForCorruption } from "./corruption-watch.ts";
import { expiryOf } from "./expiry.ts";
import { requireKeyPair } from "./key-pair.ts";
import { type TlsFiles, type WorkerdSocket, workerdConfiguration } from "./workerd-configuration.ts";

export interface HostOptions {
  /** The host's directory. */
  readonly directory: string;
  readonly settings: HostSettings;
  /** Directory of the built Worker. */
  readonly worker: string;
  readonly wasm: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  /** The directory that `watchTokens` writes to. If omitted, the tokens come from `variables`. */
  readonly tokens?: string;
  /** Whether the kernel supports IPv6. Defaults to true. */
  readonly hasIpv6?: boolean;
  /**
   * SQLite's error, if the database is corrupt. The replica then runs on empty temporary storage, only to
   * report that.
   */
  readonly damage?: string;
}

interface HostProcessOptions extends HostOptions {
  /** How long the process has to exit before we kill it. */
  readonly grace_ms: number;
  readonly attach: (process: Guarded) => void;
  readonly say: (line: string) => void;
}

/**
 * Maps listen addresses to their IPv4 equivalents, for machines without IPv6. workerd would otherwise try to
 * open an IPv6 socket for them, and exit when that fails.
 */
const IPV4_FALLBACKS: Readonly<Record<string, string>> = {
  "*": "0.0.0.0",
  "[::]": "0.0.0.0",
  localhost: "127.0.0.1",
};

/**
 * Returns the address to bind for a URL. An IP address is used as is. `localhost` binds only to loopback,
 * because the router may then accept requests without a token. Any other name binds to all interfaces (`*`),
 * since it may resolve differently on this machine.
 */
export function listeningAt(url: string, hasIpv6 = true): { readonly host: string; readonly port: number } {
  const { protocol, hostname, port } = new URL(url);
  const isAddress = hostname.startsWith("[") || isIP(hostname) !== 0;
  const host = isAddress ? hostname : isLoopback(hostname) ? "localhost" : "*";
  return {
    host: hasIpv6 ? host : (IPV4_FALLBACKS[host] ?? host),
    port: Number(port || (protocol === "http:" ? "80" : "443")),
  };
}

function listeningAddress(url: string, { hasIpv6 }: HostOptions): string {
  const { host, port } = listeningAt(url, hasIpv6);
  return `${host}:${port}`;
}

/**
 * The certificates for connections between hosts. Undefined if all hosts are on this machine and use http.
 */
function peerTls({ settings, directory, worker }: HostOptions): TlsFiles | undefined {
  if (settings.peers[settings.replica]?.startsWith("https:") !== true) return undefined;
  const path = (name: string) => relative(worker, join(directory, "tls", name));
  return { key: path("host.key"), certificate: path("host.pem"), authority: path("ca.pem") };
}

function publicTls({ settings, directory, worker }: HostOptions): TlsFiles | undefined {
  if (!settings.public.startsWith("https:")) return undefined;
  const files = [PUBLIC_CERTIFICATE, HOST_CERTIFICATE].map(({ key, certificate }) => ({
    key: join(directory, "tls", key),
    certificate: join(directory, "tls", certificate),
  }));
  const { key, certificate } = files.find((pair) => Object.values(pair).every(existsSync)) ?? {};
  if (key === undefined || certificate === undefined)
    throw new Problem(
      `${directory}/tls is missing host.pem or host.key. Rerun \`troika hosts install\`, or copy them from the directory that \`troika hosts init\` wrote.`,
    );
  return { key: relative(worker, key), certificate: relative(worker, certificate) };
}

/**
 * Copies the client-facing certificate to {@link SERVED_CERTIFICATE}, where local commands look it up. If it
 * is a publicly trusted certificate, workerd reads the copy too, so that it can restart while the original is
 * being renewed.
 */
function copyServedCertificate(options: HostOptions): {
  readonly tls?: TlsFiles;
  readonly publicPem?: string;
} {
  const { directory, worker } = options;
  const tls = publicTls(options);
  if (tls === undefined) return {};
  function copy(name: string, content: string): string {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content, { mode: 0o600 });
    return relative(worker, path);
  }
  const pem = readText(join(worker, tls.certificate));
  const certificate = copy(SERVED_CERTIFICATE.certificate, pem);
  if (basename(tls.key) === HOST_CERTIFICATE.key) return { tls };
  const key = copy(SERVED_CERTIFICATE.key, readText(join(worker, tls.key)));
  return { tls: { key, certificate }, publicPem: pem };
}

function socketsOf(options: HostOptions, clientTls = publicTls(options)): readonly WorkerdSocket[] {
  const { public: url, peers, replica } = options.settings;
  const peerAddress = listeningAddress(peers[replica] ?? "", options);
  return [
    { name: "public", address: listeningAddress(url, options), tls: clientTls },
    { name: "peers", address: peerAddress, entrypoint: "PeerEntrance", tls: peerTls(options) },
  ];
}

/** Returns the paths of the certificates that the host presents or trusts. */
export function certificatesOf(options: HostOptions): readonly string[] {
  const used = socketsOf(options).flatMap(({ tls }) => [tls?.certificate ?? [], tls?.authority ?? []].flat());
  return [...new Set(used)].map((path) => join(options.worker, path));
}

/** Tells the Worker which of the host's certificates expires first, and when. */
function expiryVariables(options: HostOptions): Readonly<Record<string, string>> {
  const [first] = certificatesOf(options).toSorted((one, other) => expiryOf(one) - expiryOf(other));
  return {
    CERTIFICATE_EXPIRES: first ? String(Math.max(0, Math.floor(expiryOf(first) / 1_000))) : "",
    CERTIFICATE_FILE: first ? relative(options.directory, first) : "",
  };
}

/**
 * Returns the number of replicas that bootstrap the cluster, which is always odd. An even count means that a
 * host was added later through the API.
 */
function initialVoters(members: number): number {
  return members % 2 === 0 ? members - 1 : members;
}

/** Writes workerd's configuration file, and returns its path. */
export function writeConfiguration(options: HostOptions): string {
  const { directory, settings, worker, wasm, variables } = options;
  const { replica, cluster_id, peers, keys, from } = settings;
  const peerAddresses = Object.entries(peers).map(([name, url]) => [name, from ?? url] as const);
  const { damage } = options;
  const [temporary, joined] = [join(worker, "temporary-storage"), join(directory, "joined")];
  const storage = damage === undefined ? join(directory, "storage") : temporary;
  rmSync(temporary, { recursive: true, force: true });
  for (const directory of [storage, joined]) mkdirSync(directory, { recursive: true });
  const path = join(worker, `${replica}.capnp`);
  const served = copyServedCertificate(options);
  const configuration = workerdConfiguration({
    sockets: socketsOf(options, served.tls),
    storage,
    joined,
    tokens: options.tokens,
    wasm,
    variables: {
      REQUEST_LOG: "failed",
      ...variables,
      CLUSTER_ID: cluster_id,
      REPLICAS: String(initialVoters(Object.keys(peers).length)),
      HOST_REPLICA: replica,
      HOST_URL: settings.public,
      HOST_CLIENT_URLS: ownClientUrls(settings, served.publicPem).join(","),
      PEERS: peersOf(new Map(peerAddresses)),
      PEER_KEYS: peersOf(new Map(Object.entries(keys))),
      ...expiryVariables(options),
      ...(damage !== undefined && { HOST_DAMAGE: damage }),
    },
    hostNetwork: { tls: peerTls(options) },
  });
  writeFileSync(path, configuration, { mode: 0o600 });
  return path;
}

export function startHost(options: HostProcessOptions): Supervisor {
  const { default: workerd } = createRequire(import.meta.url)("workerd") as { readonly default: string };
  for (const { tls } of socketsOf(options))
    if (tls) requireKeyPair(join(options.worker, tls.key), join(options.worker, tls.certificate));
  let isDamaged = false;
  function restartWithoutDatabase(damage: string): void {
    if (isDamaged) return;
    isDamaged = true;
    writeConfiguration({ ...options, damage });
    supervisor.restart(`can't use its database (${damage})`);
  }
  const supervisor = supervise({
    title: `workerd of ${options.settings.replica}`,
    program: {
      command: workerd,
      args: ["serve", writeConfiguration(options)],
      cwd: options.directory,
      env: process.env,
      grace_ms: options.grace_ms,
    },
    attach(started) {
      options.attach(started);
      started.stderr.on("data", watchForCorruption(restartWithoutDatabase));
    },
    say: options.say,
  });
  return restartOnClockJump(supervisor, { isLocal: "LOCAL_PORT_BASE" in options.variables });
}

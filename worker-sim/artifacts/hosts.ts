/**
 * Decides which hosts a pool may download from.
 *
 * The URLs come from users who register circuits or submit large inputs. To keep them from reaching the
 * pool's internal network (SSRF), we reject private addresses unless the pool's operator has explicitly
 * allowed the host.
 */
import { lookup } from "node:dns";
import { BlockList, isIP, type LookupFunction } from "node:net";
import { bareHost } from "../../process/addresses.ts";
import { isLoopback } from "../../src/api/loopback.ts";
import { ArtifactProblem } from "./problem.ts";
import { type ProxySettings, proxyFor } from "./proxy.ts";

export interface S3Credentials {
  readonly access_key_id: string;
  readonly secret_access_key: string;
  readonly session_token?: string | undefined;
  /** Required if the region can't be inferred from the host name. */
  readonly region?: string | undefined;
}

export interface HostRule {
  /** Headers that are sent only to this host, such as the credentials for a private bucket. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The credentials for signing requests to this host. */
  readonly s3?: S3Credentials | undefined;
}

/**
 * The hosts that the operator allows even if they have a private address. Each key is a host name, including
 * the port if the URL has one.
 */
export type AllowedHosts = Readonly<Record<string, HostRule>>;

export interface DownloadRules {
  readonly hosts: AllowedHosts;
  /**
   * Whether URLs may point to this machine. This is safe only if the cluster has no remote users, as in
   * development.
   */
  readonly loopback: boolean;
  readonly proxy?: ProxySettings | undefined;
}

const reserved = new BlockList();
for (const [network, prefix] of [
  ["0.0.0.0", 8],
  ["10.0.0.0", 8],
  ["100.64.0.0", 10],
  ["127.0.0.0", 8],
  ["169.254.0.0", 16],
  ["172.16.0.0", 12],
  ["192.0.0.0", 24],
  ["192.168.0.0", 16],
  ["198.18.0.0", 15],
  ["224.0.0.0", 3],
] as const) {
  reserved.addSubnet(network, prefix, "ipv4");
  // NAT64 embeds an IPv4 address in the last 32 bits (RFC 6052), so block that form too. In the local-use
  // prefix 64:ff9b:1::/48, the position varies, so we block the entire prefix below.
  reserved.addSubnet(`64:ff9b::${network}`, 96 + prefix, "ipv6");
}
for (const [network, prefix] of [
  ["::", 96],
  ["64:ff9b:1::", 48],
  ["2002::", 16],
  ["fc00::", 7],
  ["fe80::", 9],
  ["ff00::", 8],
] as const) {
  reserved.addSubnet(network, prefix, "ipv6");
}

export function isPublicAddress(address: string): boolean {
  const family = isIP(address);
  return family !== 0 && !reserved.check(address, family === 6 ? "ipv6" : "ipv4");
}

/** Describes how a request to a URL is made. Without `lookup`, the system resolves the name. */
export interface Route extends HostRule {
  readonly proxy?: URL | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly lookup?: LookupFunction;
}

/**
 * Checks that the pool may download from `url`, and returns how to connect to it.
 *
 * @param registered The original URL, before any redirects.
 * @throws {ArtifactProblem} If the URL isn't allowed.
 */
export function routeTo(url: URL, registered: URL, { hosts, loopback, proxy }: DownloadRules): Route {
  const rule = Object.hasOwn(hosts, url.host) ? hosts[url.host] : undefined;
  // Check the original URL too, so that a public server can't redirect us to this machine.
  const local = isLoopback(url.hostname) && isLoopback(registered.hostname);
  if (url.protocol !== "https:" && !(url.protocol === "http:" && local)) {
    throw new ArtifactProblem(url.href, "downloads require HTTPS. Use an https:// URL.");
  }
  const direct = { headers: {}, ...rule };
  if (local && loopback) return direct;
  const route = { ...direct, proxy: proxyFor(url, proxy) };
  if (rule !== undefined) return route;
  const literal = bareHost(url);
  if (isIP(literal) !== 0 && !isPublicAddress(literal)) throw new PrivateAddress(url, literal);
  return { ...route, lookup: publicLookup(url) };
}

export class PrivateAddress extends ArtifactProblem {
  readonly host: string;

  constructor({ href, host }: URL, address: string) {
    super(
      href,
      `${address} is a private network address. If you trust this server, add "${host}" to "hosts" in this pool's PROVERS_FILE.`,
    );
    this.host = host;
  }
}

/**
 * A pool downloads from loopback addresses only if its cluster is local and needs no token. Otherwise, remote
 * users could submit URLs that reach this machine's private services (SSRF).
 */
export function allowsLoopback(clusterUrls: readonly string[], token: unknown): boolean {
  return token === undefined && clusterUrls.every((url) => isLoopback(new URL(url).hostname));
}

/**
 * Returns a DNS lookup function that rejects private addresses. The check must be part of the connection's
 * own lookup, because a separate one could return different addresses (DNS rebinding).
 */
function publicLookup(url: URL): LookupFunction {
  return (hostname, options, callback) => {
    lookup(hostname, { ...options, all: true }, (error, addresses) => {
      const [first] = addresses ?? [];
      if (error !== null || first === undefined) return callback(error ?? new Error("no address"), "");
      const hidden = addresses.find(({ address }) => !isPublicAddress(address));
      if (hidden !== undefined) return callback(new PrivateAddress(url, hidden.address), "");
      if (options.all === true) callback(null, addresses);
      else callback(null, first.address, first.family);
    });
  };
}

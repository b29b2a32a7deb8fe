/**
 * From which hosts a pool downloads. Others choose the URLs: those who register circuits, and clients with large inputs.
 * They must not reach into the network of the pool: private addresses are refused unless the pool's operator allows the
 * host by name.
 */
import { lookup } from "node:dns";
import { BlockList, isIP, type LookupFunction } from "node:net";
import { isLoopback } from "../../src/api/loopback.ts";
import { ArtifactProblem } from "./problem.ts";
import { bareHost, type ProxySettings, proxyFor } from "./proxy.ts";

export interface S3Credentials {
  readonly access_key_id: string;
  readonly secret_access_key: string;
  readonly session_token?: string | undefined;
  /** The region is needed if the name of the host does not show it. */
  readonly region?: string | undefined;
}

export interface HostRule {
  /** These headers go to this host alone, for example the credentials of a private bucket. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Requests to this host are signed with them. */
  readonly s3?: S3Credentials | undefined;
}

/** Hosts that the operator allows, also with a private address: by name, with the port where the URL has one. */
export type AllowedHosts = Readonly<Record<string, HostRule>>;

export interface DownloadRules {
  readonly hosts: AllowedHosts;
  /** Whether a URL may name this machine. Only for a coordinator that has no users elsewhere, as in development. */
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
  // NAT64 leads to the IPv4 address in the last 32 bits (RFC 6052). Under the local prefix below, their place is unknown.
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
 * @param registered the URL as it was registered; `url` differs from it after a redirect.
 * @throws {ArtifactProblem} when the pool must not ask this URL.
 */
export function routeTo(url: URL, registered: URL, { hosts, loopback, proxy }: DownloadRules): Route {
  const rule = Object.hasOwn(hosts, url.host) ? hosts[url.host] : undefined;
  // A public URL that redirects to this machine is an attack.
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

/** Checks the addresses that the connection uses: a name that is resolved twice can have two answers. */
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

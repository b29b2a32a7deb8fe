/** Tunnels downloads through the proxy in `HTTPS_PROXY`. */
import * as http from "node:http";
import * as https from "node:https";
import { BlockList, isIP, type LookupFunction, type Socket } from "node:net";
import { unescape as decoded } from "node:querystring";
import { connect } from "node:tls";
import { promisify } from "node:util";
import { bareHost } from "../../process/addresses.ts";
import { UsageProblem } from "../../process/problem.ts";
import { isTransientStatus } from "../../src/client/backoff.ts";
import { DISTANT_CONNECTION } from "../../src/client/node-fetch.ts";
import { ArtifactProblem } from "./problem.ts";

export interface ProxySettings {
  readonly url: URL;
  /** The entries of `NO_PROXY`. */
  readonly except: readonly string[];
}

/** Parses `HTTPS_PROXY` and `NO_PROXY`. Throws `UsageProblem` if the proxy's URL is invalid. */
export function readProxy(env: NodeJS.ProcessEnv): ProxySettings | undefined {
  const given = env.https_proxy || env.HTTPS_PROXY;
  if (!given) return undefined;
  const text = given.includes("://") ? given : `http://${given}`;
  // Don't print the value, because it may contain a password.
  if (!URL.canParse(text)) throw new UsageProblem("HTTPS_PROXY must be a URL, such as http://proxy:3128.");
  const except = (env.no_proxy || env.NO_PROXY || "").toLowerCase().match(/[^\s,]+/g) ?? [];
  // Other schemes are ignored, because other programs on the machine may use a SOCKS proxy.
  return /^https?:/i.test(text) ? { url: new URL(text), except } : undefined;
}

export function proxyFor(url: URL, proxy: ProxySettings | undefined): URL | undefined {
  return url.protocol === "https:" && !proxy?.except.some((entry) => matches(url, entry))
    ? proxy?.url
    : undefined;
}

/**
 * Whether `url` matches an entry of `NO_PROXY`. An entry is `*`, a CIDR range, or a host with an optional
 * port. A host also matches its subdomains.
 */
function matches(url: URL, entry: string): boolean {
  const host = bareHost(url);
  const [, network = "", bits] = /^(.+)\/(\d+)$/.exec(entry) ?? [];
  if (isIP(network) !== 0) {
    const family = isIP(network) === 6 ? "ipv6" : "ipv4";
    const list = new BlockList();
    list.addSubnet(network, Math.min(Number(bits), family === "ipv6" ? 128 : 32), family);
    return list.check(host, family);
  }
  const suffix = entry.replace(/^\*?\.?/, ".");
  return (
    entry === "*" ||
    [host, url.hostname, `${url.hostname}:${url.port || 443}`].some((name) => `.${name}`.endsWith(suffix))
  );
}

export interface TunnelOptions {
  readonly proxy: URL;
  /**
   * If set, we resolve and validate the host with this function, and ask the proxy to connect to the
   * resulting IP address. Given the host name, the proxy might resolve it to an address that we haven't
   * checked.
   */
  readonly lookup?: LookupFunction | undefined;
  readonly signal: AbortSignal;
  readonly timeout: number;
}

/** Opens a TLS connection to the host of `url` through the proxy, using CONNECT. */
export async function tunnelTo(url: URL, { proxy, lookup, signal, timeout }: TunnelOptions): Promise<Socket> {
  const host = bareHost(url);
  // Prefer IPv4, because many proxies don't support IPv6.
  const address = lookup === undefined ? host : String(await promisify(lookup)(host, { verbatim: false }));
  const path = `${isIP(address) === 6 ? `[${address}]` : address}:${url.port || 443}`;
  const login = Buffer.from(decoded(`${proxy.username}:${proxy.password}`)).toString("base64");
  const headers = { host: path, ...(proxy.username && { "proxy-authorization": `Basic ${login}` }) };
  const options = {
    method: "CONNECT",
    path,
    headers,
    signal,
    timeout,
    agent: false,
    ...DISTANT_CONNECTION,
    servername: serverName(proxy),
  };
  return new Promise((resolve, reject) => {
    const request = (proxy.protocol === "https:" ? https : http).request(proxy.origin, options);
    request.on("timeout", () => request.destroy(new Error("the proxy didn't respond")));
    request.on("error", reject);
    request.on("connect", ({ statusCode: status = 0 }, socket) => {
      socket.setTimeout(0);
      if (status === 200) return resolve(connect({ socket, host, servername: serverName(url) }));
      socket.destroy();
      const message = `the proxy returned ${status}. Check HTTPS_PROXY. If the proxy accepts only host names, add "${url.host}" to "hosts" in this pool's PROVERS_FILE.`;
      reject(
        new ArtifactProblem(url.href, message, {
          fault: isTransientStatus(status) ? "transient" : "machine",
        }),
      );
    });
    request.end();
  });
}

function serverName(url: URL): string {
  return isIP(bareHost(url)) === 0 ? url.hostname : "";
}

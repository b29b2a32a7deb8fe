/**
 * The names and addresses that clients use to reach the hosts. Behind NAT or a load balancer, they differ
 * from the machines' own.
 */

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { domainToASCII } from "node:url";
import { UsageProblem } from "../../process/problem.ts";
import { isLoopback } from "../../src/api/loopback.ts";
import type { HostSettings } from "./settings.ts";

export const urlHost = (name: string): string => (isIP(name) === 6 ? `[${name}]` : name);

/** Parses a `--public-name`, which can be repeated. */
export function withPublicName(text: string, earlier: readonly string[] = []): readonly string[] {
  const address = text.replace(/^\[(.*)\]$/, "$1");
  const name =
    isIP(address) !== 0 ? address : /[/?#\\]/.test(text) ? "" : domainToASCII(text).replace(/\.$/, "");
  if (!/^[\w:][\w:.-]*$/.test(name) || ["0.0.0.0", "::"].includes(name))
    throw new UsageProblem(
      `--public-name is "${text}", but it must be a host name or IP address without a scheme or port, such as queue.example.com or 203.0.113.7.`,
    );
  return [...new Set([...earlier, name])];
}

/**
 * Returns the hostname for the `public` URL in `host.json`, which determines where the host listens. A host
 * with a public name listens on all interfaces.
 * @param own The hostname of its peer address.
 */
export function listeningHost(own: string, publicNames: readonly string[], hosts: number): string {
  const remote = publicNames.filter((name) => !isLoopback(urlHost(name)));
  // Keep the peer address if there is no public name, or if several hosts share this machine, since they
  // can't all bind the same port on every interface.
  if (remote.length === 0 || (hosts > 1 && isLoopback(own))) return own;
  return (
    remote.find((name) => isIP(name) === 0) ?? (remote.some((name) => isIP(name) === 6) ? "[::]" : "0.0.0.0")
  );
}

export function urlAt(host: string, settings: Pick<HostSettings, "public">): string {
  return Object.assign(new URL(settings.public), { hostname: host }).origin;
}

type Addresses = Pick<HostSettings, "public" | "public_names" | "peers">;

/** All addresses at which other machines may reach the cluster. The public names come first. */
export function clientUrls(settings: Addresses): readonly string[] {
  const named = (settings.public_names ?? []).map(urlHost);
  const hosts = Object.values(settings.peers).map((url) => new URL(url).hostname);
  const all = named.length > 0 && hosts.length === 1 ? named : [...named, ...hosts];
  return [...new Set(all)].map((host) => urlAt(host, settings));
}

/**
 * The addresses to configure in clients and pools. With a public name for each host, they never need to
 * change.
 */
export function advertisedUrls(settings: Addresses): readonly string[] {
  const named = (settings.public_names ?? []).map(urlHost).filter((name) => !isLoopback(name));
  const hasOnePerHost = named.length >= Math.max(1, new Set(Object.values(settings.peers)).size);
  return hasOnePerHost ? named.map((host) => urlAt(host, settings)) : clientUrls(settings);
}

/** Returns the host's IP address if it listens on just that one. */
function soleAddress(settings: HostSettings): string | undefined {
  const { hostname } = new URL(settings.public);
  return /^(\[.*|[\d.]+)$/.test(hostname) && !["0.0.0.0", "[::]"].includes(hostname) ? hostname : undefined;
}

/** Whether a certificate in PEM format is valid for the name or IP address in `url`. */
export function coversUrl(certificate: string, url: string): boolean {
  const [leaf, name] = [new X509Certificate(certificate), new URL(url).hostname.replace(/^\[(.*)\]$/, "$1")];
  return (isIP(name) === 0 ? leaf.checkHost(name) : leaf.checkIP(name)) !== undefined;
}

/**
 * Returns this host's client URLs: its first public name, and the hostname of its peer address, since several
 * hosts can share a public name.
 *
 * A publicly trusted certificate rarely covers the peer address, so in that case we return every name that it
 * does cover. Any of those may lead to a different host in the cluster.
 */
export function ownClientUrls(settings: HostSettings, publicCertificate?: string): readonly string[] {
  const named = (settings.public_names ?? []).map(urlHost).filter((name) => !isLoopback(name));
  const own = soleAddress(settings) ?? new URL(settings.peers[settings.replica] ?? settings.public).hostname;
  const urlsOf = (names: readonly string[]) =>
    [...new Set([...names, own])].map((host) => urlAt(host, settings));
  const covered = publicCertificate ? urlsOf(named).filter((url) => coversUrl(publicCertificate, url)) : [];
  return covered.length > 0 ? covered : urlsOf(named.slice(0, 1));
}

/** Returns the URL for reaching a host from its own machine, regardless of DNS. `host.pem` covers it. */
export function localUrl(settings: HostSettings): string {
  return urlAt(soleAddress(settings) ?? "localhost", settings);
}

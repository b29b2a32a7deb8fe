/**
 * Finds the IP addresses of a cluster's machines for its backup. After a restore, the DNS names lead to the
 * new cluster, so only these addresses can reveal that the old one is still serving.
 */
import { networkInterfaces } from "node:os";
import { bareHost } from "../../process/addresses.ts";
import { localUrl, urlAt, urlHost } from "../host-settings/public-names.ts";
import type { HostSettings } from "../host-settings/settings.ts";
import { listeningAt } from "../server/host-process.ts";
import { lookupAll } from "../system/lookup.ts";

const ALL_INTERFACES: readonly string[] = ["*", "0.0.0.0", "[::]"];
/** On another machine, these addresses would lead somewhere else. */
const LINK_LOCAL = /^(169\.254\.|fe80:)/;
/** Long enough for the resolver to give up on two name servers and ask a third. */
const LOOKUP_MS = 15_000;

const urlsAt = (found: readonly { readonly address: string }[], settings: HostSettings): readonly string[] =>
  found
    .filter(({ address }) => !LINK_LOCAL.test(address))
    .map(({ address }) => urlAt(urlHost(address), settings));

/** Returns a client URL for each IP address that the hostnames in `urls` have now. Skips unknown names. */
export async function resolvedUrls(
  urls: readonly string[],
  settings: HostSettings,
  timeoutMs = LOOKUP_MS,
): Promise<readonly string[]> {
  const found = await Promise.all(
    urls.map((url) => lookupAll(bareHost(new URL(url)), AbortSignal.timeout(timeoutMs)).catch(() => [])),
  );
  return urlsAt(found.flat(), settings);
}

/** Returns a client URL for each address that this machine's host listens on. */
export function listeningUrls(settings: HostSettings): readonly string[] {
  if (!ALL_INTERFACES.includes(listeningAt(settings.public).host)) return [localUrl(settings)];
  const external = Object.values(networkInterfaces()).flatMap((all = []) =>
    all.filter(({ internal }) => !internal),
  );
  return urlsAt(external, settings);
}

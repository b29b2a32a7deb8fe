/**
 * Probes all addresses that a pool knows, so that its operator learns before an outage whether the pool can
 * fail over. Behind NAT, the hosts' own addresses are often unreachable, and several DNS names may still
 * point to one host.
 */
import type { PoolLog } from "../../log.ts";
import type { ProbeResult } from "./address-book.ts";

/**
 * How often to recheck the addresses even if they all worked, because DNS records and firewall rules can
 * change at any time.
 */
const RECHECK_MS = 300_000;

export interface Known {
  readonly urls: readonly string[];
  readonly founding_id: string | undefined;
  /** The number of self-hosted voting replicas. It is zero for a cluster on Cloudflare. */
  readonly voters: number;
}

/** Returns a function that probes the addresses if a check is due, and logs the result if it has changed. */
export function reachabilityCheck(
  configured: readonly string[],
  log: PoolLog,
): (known: Known, probe: (url: string) => Promise<ProbeResult | undefined>) => Promise<void> {
  let last = { subject: "", result: "", at: 0 };
  return async (known, probe) => {
    const subject = JSON.stringify(known);
    if (subject === last.subject && Math.abs(Date.now() - last.at) < RECHECK_MS) return;
    const probed = await Promise.all(known.urls.map(async (url) => ({ url, seen: await probe(url) })));
    const working = probed.filter(({ seen }) => seen !== undefined && seen.founding_id === known.founding_id);
    const reachable = working.map(({ url }) => url);
    const unreachable = known.urls.filter((url) => !reachable.includes(url));
    // A router on Cloudflare has no host name, so each of its addresses counts separately.
    const hosts = new Set(working.map(({ url, seen }) => seen?.host ?? url)).size;
    const isDependent = known.voters > 1 && hosts === 1;
    const broken = unreachable.filter((url) => configured.includes(url));
    const result = JSON.stringify([reachable, unreachable, hosts, isDependent]);
    const isNew = result !== last.result;
    // While there is a problem, recheck on every call, so that a fix is confirmed quickly.
    last = { subject, result, at: isDependent || broken.length > 0 ? 0 : Date.now() };
    if (!isNew) return;
    if (broken.length > 0)
      log("some addresses in TROIKA_URL do not lead to the cluster", { urls: broken.join() }, "warn");
    if (isDependent)
      log(
        "this pool can reach only one host, and will stop if that host fails. Unless it connects through a load balancer, list one reachable DNS name per host in TROIKA_URL",
        { urls: reachable.join() },
        "warn",
      );
    log("checked addresses", {
      reachable: reachable.join(),
      unreachable: unreachable.join() || undefined,
      hosts: known.voters > 0 ? hosts : undefined,
    });
  };
}

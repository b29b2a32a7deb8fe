/**
 * Adds each member's client-facing URLs to the cluster view. Hosts report their own URLs, so they aren't
 * stored in the log.
 */
import type { ClusterView } from "../../api/members.ts";
import type { Role } from "../../config/tokens.ts";
import type { Reported } from "../cluster-client/cluster-client.ts";
import type { RequestContext } from "../route.ts";

type Members = ClusterView["members"];

const ALLOWED_ROLES: readonly Role[] = ["operator", "backup", "prover"];

export function withClientUrls(
  members: Members,
  reported: readonly Reported[],
  { configuration, role }: Pick<RequestContext, "configuration" | "role">,
): Members {
  const [own] = configuration.hosts?.client_urls ?? [];
  if (own === undefined || (role !== undefined && !ALLOWED_ROLES.includes(role))) return members;
  const reports = reported.flatMap(({ seen }) => (seen.ok ? [seen.value] : []));
  return members.map((member) => {
    const { node_id, address } = member;
    if (address === null || !URL.canParse(address)) return member;
    // Match the address too, because two replicas share a name while one is replacing the other.
    const report = reports.find(({ replica }) => replica.node_id === node_id && replica.address === address);
    const clientUrls = report?.client_urls;
    if (clientUrls === undefined) {
      // The host didn't report a URL, so guess one. A cluster's hosts usually serve clients on the same port.
      const { hostname } = new URL(address);
      return { ...member, client_url: Object.assign(new URL(own), { hostname }).origin };
    }
    const isShared = (url: string): boolean =>
      reports.some((other) => other !== report && other.client_urls?.includes(url));
    const clientUrl = clientUrls.find((url) => !isShared(url)) ?? clientUrls[0];
    return { ...member, client_url: clientUrl, client_urls: [...clientUrls] };
  });
}

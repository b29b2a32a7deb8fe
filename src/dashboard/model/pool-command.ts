/** The command that starts a worker pool for this cluster on another machine. */
import type { ReplicaOverview } from "../../api/overview.ts";

export interface PoolCommand {
  readonly text: string;
  /**
   * True if the hosts' certificates come from the cluster's own CA, which other machines don't trust by
   * default.
   */
  readonly hasPrivateCa: boolean;
}

/** Builds the pool command for the cluster at the URL `cluster`. */
export function poolCommand(
  cluster: string,
  replicas: readonly ReplicaOverview[],
  needsToken: boolean,
): PoolCommand {
  const page = new URL(cluster);
  const hosts = replicas.flatMap((replica) =>
    "role" in replica && replica.certificate_expires !== undefined ? (replica.address ?? []) : [],
  );
  const hasPrivateCa = page.protocol === "https:" && hosts.length > 0;
  // Replicas report only their peer addresses. All hosts use the same client port, so we get each host's
  // client URL by replacing the peer port with this page's port.
  const urls = hosts.map((address) => {
    const url = new URL(address);
    url.port = page.port;
    return url.origin;
  });
  const variables = [
    ...(needsToken ? ["TROIKA_TOKEN=…"] : []),
    ...(hasPrivateCa ? ["NODE_EXTRA_CA_CERTS=ca.pem"] : []),
    `TROIKA_URL=${urls.includes(page.origin) ? urls.join(",") : cluster}`,
  ];
  return { text: `${variables.join(" ")} troika pool`, hasPrivateCa };
}

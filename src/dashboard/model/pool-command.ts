/** The command that starts a worker pool for this cluster on another machine. */
import type { ReplicaOverview } from "../../api/overview.ts";

export interface PoolCommand {
  readonly text: string;
  /** The hosts have certificates from the cluster's own authority, which other machines do not know. */
  readonly ownAuthority: boolean;
}

/** @param cluster the address at which this page reaches the cluster */
export function poolCommand(
  cluster: string,
  replicas: readonly ReplicaOverview[],
  needsToken: boolean,
): PoolCommand {
  const page = new URL(cluster);
  const hosts = replicas.flatMap((replica) =>
    "role" in replica && replica.certificate_expires !== undefined ? (replica.address ?? []) : [],
  );
  const ownAuthority = page.protocol === "https:" && hosts.length > 0;
  // Replicas know only the addresses between the hosts. All hosts have the same port for clients.
  const urls = hosts.map((address) => {
    const url = new URL(address);
    url.port = page.port;
    return url.origin;
  });
  const variables = [
    ...(needsToken ? ["TROIKA_TOKEN=…"] : []),
    ...(ownAuthority ? ["NODE_EXTRA_CA_CERTS=ca.pem"] : []),
    `TROIKA_URL=${urls.includes(page.origin) ? urls.join(",") : cluster}`,
  ];
  return { text: `${variables.join(" ")} troika pool`, ownAuthority };
}

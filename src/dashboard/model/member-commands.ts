/** Builds the CLI commands for adding, promoting and removing a replica. */

import { isSelfHosted } from "../../api/availability.ts";
import type { ReplicaOverview } from "../../api/overview.ts";
import { shellQuoted } from "../../util/shell.ts";

/** Returns example commands for the cluster at the URL `cluster`. */
export function memberCommands(
  cluster: string,
  replicas: readonly ReplicaOverview[],
): Readonly<Record<"add" | "promote" | "remove", string> & { readonly invite?: string }> {
  const numbers = replicas.map(({ node_id }) => Number(node_id.split("-").at(-1)));
  const added = `coordinator-${Math.max(0, ...numbers) + 1}`;
  const onHosts = isSelfHosted({ replicas });
  const command = (words: string): string => `troika cluster ${words} --url ${shellQuoted(cluster)}`;
  return {
    ...(onHosts && { invite: `sudo troika hosts invite ${added}=https://ADDRESS:9443 --out ${added}` }),
    add: command(`add ${added}${onHosts ? " --address URL_OF_ITS_HOST" : ""}`),
    promote: command(`promote ${added}`),
    remove: command(`remove ${replicas.at(-1)?.node_id ?? added}`),
  };
}

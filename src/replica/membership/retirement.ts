/**
 * Objects outlive the configuration that created them. After a deployment with another `CLUSTER_ID` or `JURISDICTION`, an old
 * replica still gets its alarms, with the new variables and bindings. It would call the new cluster's replicas and delete its files.
 * So it is retired: it does nothing, and keeps its data until an operator erases it or deploys the old values again.
 */
import type { Jurisdiction } from "../../config/regions.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { RetiredReplica } from "../../protocol/retired.ts";
import { replicasOf } from "../../raft/index.ts";
import type { Store } from "../storage/store.ts";

const READ_BYTES = 1024 * 1024;

export interface Home {
  readonly cluster_id: string;
  readonly jurisdiction: Jurisdiction | undefined;
}

function jurisdictionChanged(cluster_id: string, was: string | undefined): string {
  const value = was === undefined ? "without JURISDICTION" : `with JURISDICTION=${was}`;
  return `the cluster ${cluster_id} was created ${value}, and its data cannot move: deploy it ${value} again, or choose another CLUSTER_ID and import a backup`;
}

/**
 * Why this object is retired; undefined if it belongs to the configured cluster.
 *
 * @param cluster_id of this object, if it is known
 */
export function retirementOf(
  store: Store,
  cluster_id: string | undefined,
  configured: Home,
): string | undefined {
  if (cluster_id !== undefined && cluster_id !== configured.cluster_id)
    return `this replica belongs to the cluster ${cluster_id}, but CLUSTER_ID is ${configured.cluster_id}`;
  const identity = store.state("identity");
  if (identity === undefined || identity.jurisdiction === configured.jurisdiction) return undefined;
  return jurisdictionChanged(configured.cluster_id, identity.jurisdiction);
}

/**
 * Each jurisdiction has its own objects of the same names. So before a founding, the founder asks the object of its name
 * outside all jurisdictions, which runs this function. That object stores the first jurisdiction and nothing else. Returns why
 * the group must not be founded.
 */
export function claimJurisdiction(store: Store, { cluster_id, jurisdiction }: Home): string | undefined {
  const wasMember = (store.state("founding") ?? store.state("former")) !== undefined;
  const claimed = store.state("jurisdiction")?.name;
  if (wasMember || claimed !== undefined)
    return claimed === jurisdiction ? undefined : jurisdictionChanged(cluster_id, claimed);
  if (jurisdiction !== undefined) store.setState("jurisdiction", { name: jurisdiction });
  return undefined;
}

/** What a retired replica has, from its storage alone. */
export function describeRetired(store: Store): RetiredReplica {
  const founding = store.state("founding");
  const ids = store.checkpoint === undefined ? [] : [...replicasOf(store.checkpoint.configuration)];
  for (let next = store.log.firstIndex; next <= store.log.lastIndex; ) {
    const entries = store.log.read(next, store.log.lastIndex + 1, READ_BYTES);
    for (const entry of entries)
      if (entry.type === "configuration") ids.push(...replicasOf(entry.configuration));
    next += Math.max(1, entries.length);
  }
  return {
    members: [...new Set([...(founding?.members.map(({ name }) => name) ?? []), ...ids.map(nameOf)])],
    bytes: founding === undefined ? 0 : store.databaseBytes,
  };
}

/**
 * Calls for inspecting and erasing the Durable Objects of a retired cluster, meaning one that the
 * configuration no longer points to.
 */
import type { Configuration } from "../config/configuration.ts";
import { JURISDICTIONS } from "../config/regions.ts";
import type { ReplicaName, ReplicaStub } from "./rpc.ts";
import { inJurisdiction, type ReplicaBindings, stubsOf } from "./stubs.ts";

export const RETIRED_PATH = "/retired";

export interface RetiredRequest {
  readonly erase: boolean;
}

export interface RetiredReplica {
  /** The cluster's members, as far as this object knows. */
  readonly members: readonly ReplicaName[];
  /** The size of the object's database, or 0 if it doesn't belong to a cluster. */
  readonly bytes: number;
}

export type CallRetired = (request: RetiredRequest) => Promise<RetiredReplica>;

/** Returns a client for every Durable Object that could be the given replica of the given cluster. */
export type RetiredObjects = (clusterId: string, replica: ReplicaName) => readonly CallRetired[];

/**
 * Creates the lookup for a retired cluster's objects. We have no record of where that cluster ran, so the
 * lookup covers every replica binding and jurisdiction.
 */
export function retiredObjects(env: ReplicaBindings, configuration: Configuration): RetiredObjects {
  const namespaces = Object.entries(env).flatMap(([binding, namespace]) =>
    /^REPLICA(?:_\d+)?$/.test(binding) ? [namespace as ReplicaBindings["REPLICA"]] : [],
  );
  return (clusterId, replica) =>
    namespaces.flatMap((namespace) =>
      [undefined, ...JURISDICTIONS.filter((one) => inJurisdiction(namespace, one) !== undefined)].map(
        (jurisdiction) => {
          const getStub = stubsOf<unknown, ReplicaStub>(namespace, {
            ...configuration,
            cluster_id: clusterId,
            jurisdiction,
            location_hints: [],
          });
          return async (request: RetiredRequest) =>
            JSON.parse(
              (await getStub(replica).ask(RETIRED_PATH, JSON.stringify(request))) ?? "",
            ) as RetiredReplica;
        },
      ),
    );
}

/** Calls to the objects of a cluster that is no longer the configured one. */
import type { Configuration } from "../config/configuration.ts";
import { JURISDICTIONS } from "../config/regions.ts";
import type { ReplicaName, ReplicaStub } from "./rpc.ts";
import { type ReplicaBindings, stubsOf, within } from "./stubs.ts";

export const RETIRED_PATH = "/retired";

export interface RetiredRequest {
  readonly erase: boolean;
}

export interface RetiredReplica {
  /** The names of the replicas that the object knows. */
  readonly members: readonly ReplicaName[];
  /** The size is 0 if the object is a member of no group. */
  readonly bytes: number;
}

export type AskRetired = (request: RetiredRequest) => Promise<RetiredReplica>;

/** Every object that may be this replica of that cluster. */
export type RetiredObjects = (cluster_id: string, replica: ReplicaName) => readonly AskRetired[];

/** Nothing records where the old cluster was, so all scripts and jurisdictions are tried. */
export function retiredObjects(env: ReplicaBindings, configuration: Configuration): RetiredObjects {
  const namespaces = Object.entries(env).flatMap(([binding, namespace]) =>
    /^REPLICA(?:_\d+)?$/.test(binding) ? [namespace as ReplicaBindings["REPLICA"]] : [],
  );
  return (cluster_id, replica) =>
    namespaces.flatMap((namespace) =>
      [undefined, ...JURISDICTIONS.filter((one) => within(namespace, one) !== undefined)].map(
        (jurisdiction) => {
          const getStub = stubsOf<unknown, ReplicaStub>(namespace, {
            ...configuration,
            cluster_id,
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

/**
 * Decides whether the cluster can accept writes, which replica leads, and how many more failures it tolerates.
 * The dashboard and the CLI both show this verdict. It rests on what the replicas have just reported, and a
 * missing field counts as unknown.
 */
import type { AnsweringReplica, OverviewFacts, ReplicaOverview } from "./overview.ts";

export type Availability =
  /**
   * - `available`: a quorum of voters is known to be in contact.
   * - `idle`: a quorum of voters responds, but they are asleep, so nothing shows that they can reach each other.
   *
   * `leader` is undefined if the leader of a sleeping cluster has failed. The next write then elects another.
   */
  | { readonly state: "available" | "idle"; readonly leader: string | undefined; readonly tolerated: number }
  /** Enough voters respond, but none of them confirms that it leads a quorum. */
  | { readonly state: "no-leader" }
  | { readonly state: "no-quorum"; readonly usable: number; readonly missing: number }
  /** The overview shows only one replica's view. `leader` is the one that this replica knows of. */
  | { readonly state: "unknown"; readonly leader: string | undefined };

export function isSelfHosted({ replicas }: { readonly replicas: readonly ReplicaOverview[] }): boolean {
  return replicas.some(({ address }) => address?.startsWith("http"));
}

/** Whether an injected fault keeps all of a replica's messages from the others. */
export function isCutOff(replica: ReplicaOverview): boolean {
  return "role" in replica && (replica.fault?.isolated === true || replica.fault?.drop_rate === 1);
}

/** Returns the replicas that could be part of a quorum right now. */
export function usableVoters(replicas: readonly ReplicaOverview[]): readonly AnsweringReplica[] {
  const voters = replicas.flatMap((one) => ("role" in one && one.role !== "learner" ? one : []));
  return voters.length === 1 ? voters : voters.filter((voter) => !isCutOff(voter));
}

export function quorumOf({ quorum, replicas }: Pick<OverviewFacts, "quorum" | "replicas">): number {
  return quorum ?? Math.floor(replicas.length / 2) + 1;
}

export function availabilityOf(overview: OverviewFacts): Availability {
  const { replicas, voters = replicas.length, failures_tolerated_now } = overview;
  if (replicas.length < voters) return { state: "unknown", leader: overview.leader };
  const usable = usableVoters(replicas);
  const spare = usable.length - quorumOf(overview);
  if (spare < 0) return { state: "no-quorum", usable: usable.length, missing: -spare };
  const leader = usable.find(({ node_id }) => node_id === overview.leader);
  // A host's router reaches the other hosts over the links that the replicas use, so there the responses
  // themselves show that a quorum is in contact.
  if (overview.asleep || leader?.asleep)
    return {
      state: isSelfHosted(overview) ? "available" : "idle",
      leader: leader?.node_id,
      tolerated: spare,
    };
  if (leader === undefined || failures_tolerated_now === undefined || failures_tolerated_now < 0)
    return { state: "no-leader" };
  return { state: "available", leader: leader.node_id, tolerated: Math.min(spare, failures_tolerated_now) };
}

/** Whether writes are known to fail right now. */
export function rejectsWrites({ state }: Availability): boolean {
  return state === "no-quorum" || state === "no-leader";
}

/** Returns the leader, but only if it has a quorum. An idle replica keeps claiming leadership until it wakes. */
export function leaderOf(overview: OverviewFacts): string | undefined {
  const availability = availabilityOf(overview);
  return "leader" in availability ? availability.leader : undefined;
}

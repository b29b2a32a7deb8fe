/**
 * Quorum calculations. A stable configuration needs a majority of its voters, and a joint configuration needs
 * majorities of both the old and new voters (§4.3). Learners never count.
 */
import type { Configuration, Membership, ReplicaId } from "./messages.ts";

function membershipsOf(configuration: Configuration): readonly Membership[] {
  return configuration.type === "stable" ? [configuration] : [configuration.from, configuration.to];
}

/** Returns the distinct voters, in the order in which the configuration lists them. */
export function votersOf(configuration: Configuration): readonly ReplicaId[] {
  return [...new Set(membershipsOf(configuration).flatMap((membership) => membership.voters))];
}

/** Returns all voters and learners, without duplicates. */
export function replicasOf(configuration: Configuration): readonly ReplicaId[] {
  const learners = membershipsOf(configuration).flatMap((membership) => membership.learners);
  return [...new Set([...votersOf(configuration), ...learners])];
}

export function isVoter(configuration: Configuration | undefined, id: ReplicaId): boolean {
  return (
    configuration !== undefined &&
    membershipsOf(configuration).some((membership) => membership.voters.includes(id))
  );
}

export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

export function isQuorum(configuration: Configuration, agrees: (id: ReplicaId) => boolean): boolean {
  return membershipsOf(configuration).every(
    ({ voters }) => voters.filter(agrees).length >= majorityOf(voters.length),
  );
}

/**
 * Returns the highest value that a quorum has reached. For example, given each voter's match index, this is
 * the commit index.
 */
export function quorumReached(configuration: Configuration, reachedBy: (id: ReplicaId) => number): number {
  let reached = Number.POSITIVE_INFINITY;
  for (const { voters } of membershipsOf(configuration)) {
    const descending = voters.map(reachedBy).sort((a, b) => b - a);
    reached = Math.min(reached, descending[majorityOf(voters.length) - 1] ?? Number.NEGATIVE_INFINITY);
  }
  return reached;
}

/**
 * Decides what a replica should do while it has no Raft configuration. Raft's safety depends on two rules: a
 * cluster is bootstrapped only once, and a replica that has lost its storage never votes under its old
 * identity.
 *
 * Only the first replica may bootstrap the cluster, and only after every configured replica has confirmed
 * that it has no configuration. If a peer's configuration lists this replica with a different incarnation,
 * this replica must have lost its storage, so it stays out until an operator replaces it. Every step is safe
 * to retry, even after a crash.
 */

/**
 * The record that is created when a cluster is bootstrapped. It identifies the cluster, lists its initial
 * members and never changes.
 */
export interface Founding {
  readonly v: number;
  readonly cluster_id: string;
  readonly founding_id: string;
  readonly members: readonly { readonly name: string; readonly incarnation: string }[];
  /** The newest state machine version that all initial members supported. Defaults to 1. */
  readonly rules?: number;
}

/** A replica's identity, as it reports it in response to `/peer/hello`. */
export interface Introduction {
  readonly v: number;
  readonly name: string;
  readonly incarnation: string;
  /** The newest state machine version that the replica supports. The oldest releases omit it. */
  readonly rules?: number;
  readonly founding?: Founding;
  /** Set if the replica can't read its storage, and so doesn't know whether it has a founding record. */
  readonly damaged?: true;
}

export type BootstrapStep =
  /** Bootstrap the cluster with these members. The replica must persist them before telling the others. */
  | { readonly type: "found"; readonly members: Founding["members"] }
  | { readonly type: "adopt"; readonly founding: Founding }
  | { readonly type: "lost"; readonly founding_id: string; readonly known_as: string }
  | { readonly type: "wait"; readonly for: readonly string[]; readonly reason: string };

/**
 * Returns the next step for a replica that has no configuration.
 *
 * @param names All configured replicas, in order. The first one bootstraps the cluster.
 * @param responses The introductions of the replicas that responded.
 * @param awaited The replicas that must respond before the cluster can be bootstrapped.
 */
export function bootstrapStep(
  self: { readonly name: string; readonly incarnation: string; readonly cluster_id: string },
  names: readonly string[],
  responses: readonly Introduction[],
  awaited: readonly string[] = names,
): BootstrapStep {
  const foundings = responses.flatMap((response) => response.founding ?? []);
  const ours = foundings.filter((founding) => founding.cluster_id === self.cluster_id);
  const founding = ours[0];
  if (ours.some((other) => other.founding_id !== founding?.founding_id)) {
    return { type: "wait", for: [], reason: "the other replicas were bootstrapped as different clusters" };
  }
  if (founding) {
    const member = founding.members.find((candidate) => candidate.name === self.name);
    if (!member)
      return { type: "wait", for: [], reason: "the cluster was bootstrapped without this replica" };
    if (member.incarnation === self.incarnation) return { type: "adopt", founding };
    return { type: "lost", founding_id: founding.founding_id, known_as: member.incarnation };
  }
  const missing = awaited.filter(
    (name) =>
      name !== self.name && !responses.some((response) => response.name === name && !response.damaged),
  );
  const founder = names[0];
  if (self.name !== founder) {
    return { type: "wait", for: [founder ?? ""], reason: `waiting for ${founder} to bootstrap the cluster` };
  }
  if (missing.length > 0) {
    return {
      type: "wait",
      for: missing,
      reason: `waiting for ${missing.join(", ")} before bootstrapping the cluster`,
    };
  }
  const members = names.map((name) => ({
    name,
    incarnation:
      name === self.name
        ? self.incarnation
        : (responses.find((response) => response.name === name)?.incarnation ?? ""),
  }));
  return { type: "found", members };
}

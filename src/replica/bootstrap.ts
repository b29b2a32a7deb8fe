/**
 * Decides what a replica without a configuration does. Two rules protect Raft: a group is founded once, and a replica that has lost
 * its storage does not vote under its old identity.
 *
 * Only the first replica founds the group, after every configured replica has answered that it has no configuration. If others
 * have a configuration that names this replica with another incarnation, it has lost its storage. Then it takes no part until an
 * operator replaces it. Each step can be repeated, also after a crash.
 */

/** The first configuration of the group. It never changes. */
export interface Founding {
  readonly v: number;
  readonly cluster_id: string;
  readonly founding_id: string;
  readonly members: readonly { readonly name: string; readonly incarnation: string }[];
  /** The newest rules of the state machine that all founders knew. Absent: version 1. */
  readonly rules?: number;
}

/** Who a replica is. */
export interface Introduction {
  readonly v: number;
  readonly name: string;
  readonly incarnation: string;
  /** The newest rules of the state machine that its code knows; absent in answers of older code. */
  readonly rules?: number;
  readonly founding?: Founding;
}

export type BootstrapStep =
  /** This replica founds the group: it stores this configuration first, and then tells the others. */
  | { readonly type: "found"; readonly members: Founding["members"] }
  | { readonly type: "adopt"; readonly founding: Founding }
  | { readonly type: "lost"; readonly founding_id: string; readonly known_as: string }
  | { readonly type: "wait"; readonly for: readonly string[]; readonly reason: string };

/**
 * What a replica without a configuration does next.
 *
 * @param self this replica
 * @param names every configured replica in order; the first one founds
 * @param answers of the replicas that answered
 * @param awaited the replicas that must have answered before a founding
 */
export function bootstrapStep(
  self: { readonly name: string; readonly incarnation: string; readonly cluster_id: string },
  names: readonly string[],
  answers: readonly Introduction[],
  awaited: readonly string[] = names,
): BootstrapStep {
  const foundings = answers.flatMap((answer) => answer.founding ?? []);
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
    (name) => name !== self.name && !answers.some((answer) => answer.name === name),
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
        : (answers.find((answer) => answer.name === name)?.incarnation ?? ""),
  }));
  return { type: "found", members };
}

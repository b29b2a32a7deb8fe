/**
 * Implements membership changes (§4). Only one change can be in progress at a time, and it takes effect as
 * soon as it is appended.
 *
 * A leader must also commit an entry in its own term before making a change. The dissertation omits this
 * rule, but without it, two successive leaders could append changes whose quorums don't overlap.
 */
import type { Configuration, Membership, ReplicaId, StableConfiguration } from "./messages.ts";
import { isVoter } from "./quorum.ts";
import { type Appended, type MembershipChange, type Refused, refused } from "./raft.ts";
import type { ReplicaState } from "./replica-state.ts";

export function proposeMembership<Command>(
  state: ReplicaState<Command>,
  changes: readonly MembershipChange[],
): Appended | Refused {
  if (state.role.type !== "leader") return refused(state.notLeader);
  const { leadership } = state.role;
  const refusal = leadership.changeRefusal(state.now);
  if (refusal !== undefined) return refused(refusal);
  const { configuration } = state;
  if (configuration?.type !== "stable") return refused({ type: "change-in-progress" });

  const reason = validateChanges(configuration, changes);
  if (reason !== undefined) return refused({ type: "invalid-change", reason });
  for (const { type, replica } of changes) {
    const lagging = type === "promote" ? leadership.catchUpRefusal(replica, state.now) : undefined;
    if (lagging !== undefined) return refused(lagging);
  }
  state.appendConfiguration(configurationTowards(configuration, applyChanges(configuration, changes)));
  return { type: "appended", position: state.log.last };
}

/**
 * Finishes a membership change once it is committed. Call it whenever the commit index may have advanced.
 * After committing a joint configuration, the leader appends the stable one, even if an earlier leader
 * started the change. A leader that is no longer a voter steps down.
 */
export function completeMembershipChange<Command>(state: ReplicaState<Command>): void {
  const { configuration, configurations, id, log, role } = state;
  if (role.type !== "leader" || !role.leadership.isEstablished) return;
  if (configuration === undefined || configurations.index > log.commit) return;
  if (configuration.type === "joint") state.appendConfiguration(stable(configuration.to));
  else if (!isVoter(configuration, id)) state.becomeFollower(state.term, undefined);
}

/** Validates a set of changes. Returns an error message, or undefined if they are valid. */
function validateChanges(current: Membership, changes: readonly MembershipChange[]): string | undefined {
  if (changes.length === 0) return "no change is named";
  const seen = new Set<ReplicaId>();
  for (const { type, replica } of changes) {
    const isLearner = current.learners.includes(replica);
    const isMember = isLearner || current.voters.includes(replica);
    if (replica === "") return "a replica needs a name";
    if (seen.has(replica)) return `${replica} is named twice`;
    if (type === "add-learner" && isMember) return `${replica} is already a member`;
    if (type === "promote" && !isLearner) return `${replica} is not a learner`;
    if (type === "remove" && !isMember) return `${replica} is not a member`;
    seen.add(replica);
  }
  return applyChanges(current, changes).voters.length === 0 ? "no voter would be left" : undefined;
}

function applyChanges({ voters, learners }: Membership, changes: readonly MembershipChange[]): Membership {
  const named = (type: MembershipChange["type"]): readonly ReplicaId[] =>
    changes.filter((change) => change.type === type).map(({ replica }) => replica);
  const isUnchanged = (id: ReplicaId): boolean => changes.every(({ replica }) => replica !== id);
  return {
    voters: [...voters.filter(isUnchanged), ...named("promote")],
    learners: [...learners.filter(isUnchanged), ...named("add-learner")],
  };
}

/**
 * Returns the next configuration on the way to `to`. If at most one voter is added or removed, the old and
 * new quorums overlap, so we can switch directly (§4.1). Otherwise we need joint consensus (§4.3).
 */
function configurationTowards({ voters, learners }: Membership, to: Membership): Configuration {
  const gained = to.voters.filter((voter) => !voters.includes(voter));
  const lost = voters.filter((voter) => !to.voters.includes(voter));
  if (gained.length + lost.length <= 1) return stable(to);
  return { type: "joint", from: { voters, learners }, to };
}

function stable({ voters, learners }: Membership): StableConfiguration {
  return { type: "stable", voters, learners };
}

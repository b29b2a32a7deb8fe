/**
 * Implements elections (§3.4), including pre-vote (§9.6), leader stickiness (§4.2.3) and leadership transfer
 * (§3.10).
 *
 * A candidate doesn't give up when it is rejected. It keeps campaigning until its election timeout expires,
 * it sees a newer term or it hears from a leader, so late votes can still give it a quorum.
 */
import type {
  LogPosition,
  PreVoteRequest,
  PreVoteResponse,
  ReplicaId,
  TimeoutNow,
  VoteRequest,
  VoteResponse,
} from "./messages.ts";
import { isQuorum } from "./quorum.ts";
import { type Refused, refused, type Started } from "./raft.ts";
import type { Candidacy, ReplicaState } from "./replica-state.ts";

/** Starts an election, unless this replica isn't a voter. Must not be called on the leader. */
export function campaign<Command>(state: ReplicaState<Command>): void {
  if (!state.isVoter) return;
  if (state.options.preVote && !state.canSkipPreVote) requestPreVotes(state);
  else requestVotes(state, false);
}

function requestPreVotes<Command>(state: ReplicaState<Command>): void {
  const candidacy = state.becomePreCandidate();
  const { id: from, log } = state;
  const term = state.term + 1;
  for (const to of state.otherVoters) {
    state.outbox.sendNow({ type: "pre-vote-request", from, to, term, lastLog: log.last });
  }
  // Count our own pre-vote immediately. Unlike a real vote, it doesn't have to be durable.
  countVote(state, candidacy, from, true);
}

function requestVotes<Command>(state: ReplicaState<Command>, transfer: boolean): void {
  state.becomeCandidate();
  const { id: from, term, log } = state;
  for (const to of state.otherVoters) {
    state.outbox.sendAfterPersist({ type: "vote-request", from, to, term, lastLog: log.last, transfer });
  }
}

/**
 * Records a vote or pre-vote, and advances the election once a quorum has granted it. The candidate's own
 * vote is also counted here, once it is durable. A late rejection doesn't undo a granted vote.
 */
export function countVote<Command>(
  state: ReplicaState<Command>,
  { type, votes }: Candidacy,
  voter: ReplicaId,
  granted: boolean,
): void {
  const { configuration } = state;
  if (configuration === undefined) return;
  if (votes.get(voter) !== true) votes.set(voter, granted);
  if (!isQuorum(configuration, (id) => votes.get(id) === true)) return;
  if (type === "pre-candidate") requestVotes(state, false);
  else state.becomeLeader();
}

/**
 * Responds to a pre-vote request. This never changes our term, vote or leader, so that a replica returning
 * from a partition can't disrupt the group.
 */
export function onPreVoteRequest<Command>(state: ReplicaState<Command>, request: PreVoteRequest): void {
  const { from: to, term, lastLog } = request;
  const hasVote = term > state.term || (term === state.term && canVoteFor(state, to));
  const mayWin = isUpToDate(state, lastLog);
  const granted = hasVote && mayWin && !state.hasActiveLeaderOtherThan(to);
  const response = { type: "pre-vote-response", from: state.id, to, granted } as const;
  state.outbox.sendNow({ ...response, term: granted ? term : state.term });
  if (granted) state.yieldTo(to);
  // The sender's log is too old to win, but its campaign shows that it has lost the leader too. Resend our
  // own pre-vote requests, since it may now grant one that it rejected earlier.
  else if (!mayWin && state.role.type === "pre-candidate") requestPreVotes(state);
}

export function onPreVoteResponse<Command>(state: ReplicaState<Command>, response: PreVoteResponse): void {
  const { from, term, granted } = response;
  // Adopt the newer term from a rejection. Otherwise, replicas in different terms could reject each other
  // forever.
  if (!granted && term > state.term) state.becomeFollower(term, undefined);
  if (state.role.type !== "pre-candidate" || (granted && term !== state.term + 1)) return;
  countVote(state, state.role, from, granted);
}

export function onVoteRequest<Command>(state: ReplicaState<Command>, request: VoteRequest): void {
  const { from, term, lastLog, transfer } = request;
  if (term > state.term) {
    // Ignore the request while we have a live leader. Responding in the new term could depose that leader.
    if (state.options.checkQuorum && !transfer && state.hasActiveLeaderOtherThan(from)) return;
    state.becomeFollower(term, undefined);
  }
  const granted = term === state.term && canVoteFor(state, from) && isUpToDate(state, lastLog);
  if (granted) {
    state.vote = from;
    state.resetElectionTimer();
  }
  const { id, term: current } = state;
  state.outbox.sendAfterPersist({ type: "vote-response", from: id, to: from, term: current, granted });
}

export function onVoteResponse<Command>(state: ReplicaState<Command>, response: VoteResponse): void {
  const { from, term, granted } = response;
  if (term > state.term) state.becomeFollower(term, undefined);
  if (state.role.type !== "candidate" || term !== state.term) return;
  countVote(state, state.role, from, granted);
}

/** Whether our vote in the current term is still available, or already went to this candidate. */
function canVoteFor<Command>({ vote, leader }: ReplicaState<Command>, candidate: ReplicaId): boolean {
  return vote === candidate || (vote === undefined && leader === undefined);
}

/**
 * Checks the election restriction (§3.6.1): the candidate's log must be at least as up to date as ours.
 * Learners vote too, because they may have been promoted by an entry that they haven't received yet. This is
 * safe because a candidate counts only the voters in its own configuration.
 */
function isUpToDate<Command>(state: ReplicaState<Command>, candidate: LogPosition): boolean {
  return state.configuration !== undefined && state.log.isCoveredBy(candidate);
}

/**
 * Starts a leadership transfer. The leader stops accepting proposals, brings the successor's log up to date,
 * and then asks it to campaign.
 */
export function transferLeadership<Command>(
  state: ReplicaState<Command>,
  successor: ReplicaId,
): Started | Refused {
  if (state.role.type !== "leader") return refused(state.notLeader);
  const { leadership } = state.role;
  const { now } = state;
  if (!state.otherVoters.includes(successor)) {
    return refused({ type: "invalid-change", reason: `${successor} is not another voter` });
  }
  if (leadership.successor === successor) return { type: "started" };
  const refusal = leadership.changeRefusal(now) ?? leadership.catchUpRefusal(successor, now);
  if (refusal !== undefined) return refused(refusal);
  leadership.startTransfer(successor, now);
  return { type: "started" };
}

/**
 * Handles the leader's request to campaign. We comply only if we have persisted the leader's last entry.
 * Otherwise we could lose the election and leave the group leaderless for a while.
 */
export function onTimeoutNow<Command>(state: ReplicaState<Command>, message: TimeoutNow): void {
  const { from, term, expected } = message;
  if (!state.acceptLeader(from, term) || !state.isVoter) return;
  const { log } = state;
  if (expected.index > log.durable || log.termAt(expected.index) !== expected.term) return;
  requestVotes(state, true);
}

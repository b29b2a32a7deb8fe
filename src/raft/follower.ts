/** How a follower handles its leader's messages: appends and heartbeats (§3.5), and snapshots (§5). */
import type { AppendRequest, Heartbeat, LogPosition, SnapshotOffer } from "./messages.ts";
import type { ReplicaState } from "./replica-state.ts";

export function onAppendRequest<Command>(
  state: ReplicaState<Command>,
  request: AppendRequest<Command>,
): void {
  if (!isContiguous(request) || !acceptLeader(state, request)) return;
  const { from: to, previous, entries, commit, round } = request;
  const end = state.log.last.index;
  const placed = state.log.place(previous, entries);
  if (placed.type === "impossible") return;
  const response = { type: "append-response", from: state.id, to, term: state.term, round } as const;
  if (placed.type === "conflict") {
    const outcome = { type: "conflict", at: previous.index, hint: placed.hint } as const;
    state.outbox.sendAfterPersist({ ...response, outcome });
    return;
  }
  const { added, through } = placed;
  state.updateConfiguration(added, (added[0]?.index ?? end + 1) <= end);
  state.commitTo(Math.min(commit, through));
  state.outbox.sendAfterPersist({ ...response, outcome: { type: "matched", through } });
}

/**
 * Whether the entries directly follow `previous`, with consecutive indexes and terms that never decrease or
 * exceed the leader's.
 */
function isContiguous<Command>({ term, previous, entries }: AppendRequest<Command>): boolean {
  let last: LogPosition = previous;
  for (const entry of entries) {
    if (entry.index !== last.index + 1 || entry.term < last.term) return false;
    last = entry;
  }
  return last.term <= term;
}

export function onHeartbeat<Command>(state: ReplicaState<Command>, heartbeat: Heartbeat): void {
  if (!acceptLeader(state, heartbeat)) return;
  // The leader never sends a commit index beyond what it knows we have. An index past the end of our log must
  // refer to a different log, so ignore it.
  if (heartbeat.commit <= state.log.last.index) state.commitTo(heartbeat.commit);
  const quiesced = agreesToQuiesce(state, heartbeat);
  if (quiesced) state.quiesce();
  respond(state, heartbeat, quiesced);
}

/**
 * Decides whether to accept the leader's proposal to go idle. We must have the leader's entire log, and all
 * of it must be committed. We ignore a proposal that a later message has overtaken, because the leader may be
 * active again and might send nothing else that would wake us.
 */
function agreesToQuiesce<Command>(state: ReplicaState<Command>, heartbeat: Heartbeat): boolean {
  const { commit, last } = state.log;
  const holdsAll = commit === last.index && heartbeat.commit === last.index;
  const isNewest = heartbeat.round >= state.roundSeen;
  return heartbeat.quiesce && holdsAll && isNewest;
}

/**
 * Returns whether the sender is the current leader. If its term is stale, we respond with ours so that it
 * steps down. This is also how a replica whose term has run ahead rejoins the group.
 */
function acceptLeader<Command>(
  state: ReplicaState<Command>,
  message: AppendRequest<Command> | Heartbeat,
): boolean {
  if (message.term < state.term) respond(state, message, false);
  return state.acceptLeader(message.from, message.term, message.round);
}

function respond<Command>(
  { id, term, outbox }: ReplicaState<Command>,
  { from: to, round }: AppendRequest<Command> | Heartbeat,
  quiesced: boolean,
): void {
  outbox.sendAfterPersist({ type: "heartbeat-response", from: id, to, term, round, quiesced });
}

/**
 * Handles a snapshot offer, after the host has durably stored the snapshot's data. Offers from older terms
 * are accepted too, because a snapshot contains only committed entries.
 */
export function onSnapshotOffer<Command>(state: ReplicaState<Command>, offer: SnapshotOffer): void {
  const { from: to, term, snapshot } = offer;
  const { last } = snapshot;
  if (last.term > term) return;
  if (term >= state.term && !state.acceptLeader(to, term, offer.round)) return;
  const { log } = state;
  if (last.index > log.commit) {
    // If our log already contains the snapshot's last entry, just commit up to it. Installing the snapshot
    // could discard later entries that we have acknowledged.
    if (log.termAt(last.index) === last.term) state.commitTo(last.index);
    else state.installSnapshot(snapshot);
  }
  const outcome = { type: "matched", through: log.commit } as const;
  const { id: from, term: current, roundSeen: round } = state;
  state.outbox.sendAfterPersist({ type: "append-response", from, to, term: current, outcome, round });
}

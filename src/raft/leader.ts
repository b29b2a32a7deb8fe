/**
 * The leader's volatile state and replication logic. A `Leadership` is created when a replica wins an
 * election, and discarded when it steps down.
 *
 * Messages are generated once per batch. {@link Leadership.sendMessages} sends each peer as few as possible,
 * so many proposals, a new commit index and a read can all share one append. A peer that isn't due an append
 * receives at most one heartbeat, for any of these reasons:
 *
 * - The heartbeat interval has passed.
 * - A new confirmation round has started, usually for a read.
 * - The peer hasn't been told that some of its entries are committed, and either a read is waiting for them
 *   or no append has followed within `commitNoticeAfter`.
 *
 * If a peer is allowed to lag and the others form a quorum without it, its entries are also delayed by up to
 * `commitNoticeAfter`.
 */
import type { ConfigurationHistory } from "./configuration-history.ts";
import type { RaftLog } from "./log.ts";
import type {
  AppendResponse,
  HeartbeatResponse,
  LogIndex,
  Message,
  Millis,
  ReplicaId,
  Round,
  SnapshotDescriptor,
  Term,
} from "./messages.ts";
import { type PeerProgress, ProgressTracker } from "./progress.ts";
import type { Limits, Progress, ReadId, ReadResult, Refusal, Requester, Timing } from "./raft.ts";
import { PendingReads } from "./read-index.ts";

interface LeaderContext<Command> {
  readonly id: ReplicaId;
  readonly term: Term;
  readonly configurations: ConfigurationHistory;
  readonly log: RaftLog<Command>;
  /** The newest durable snapshot. */
  readonly snapshot: () => SnapshotDescriptor | undefined;
  readonly timing: Timing;
  /** Returns `timing.leaderStickiness` plus any extension that the host has requested. */
  readonly peerTimeout: () => Millis;
  readonly limits: Limits;
  readonly mayLag: (peer: ReplicaId) => boolean;
  readonly isCongested: (peer: ReplicaId) => boolean;
}

interface Transfer {
  readonly successor: ReplicaId;
  readonly until: Millis;
  /** When the successor was last asked to campaign. */
  askedAt?: Millis;
}

const NEVER = Number.POSITIVE_INFINITY;

type Send<Command> = (message: Message<Command>) => void;

export class Leadership<Command> {
  readonly reads = new PendingReads();
  readonly #context: LeaderContext<Command>;
  /** Index of the no-op entry that begins the term. */
  readonly #barrier: LogIndex;
  readonly #tracker: ProgressTracker;
  /** The latest leadership confirmation round. */
  #round: Round = 0;
  #needsRound = false;
  /** The round in which the leader proposed to quiesce. */
  #quiesceRound: Round | undefined;
  /** When the last request arrived. */
  #activeAt: Millis;
  /** The last index and size of each uncommitted proposal in this term. */
  readonly #uncommitted: { readonly through: LogIndex; readonly bytes: number }[] = [];
  #uncommittedBytes = 0;
  #transfer: Transfer | undefined;

  /**
   * Create the instance immediately before appending the term's first entry, because it assumes that the next
   * log index belongs to that entry.
   */
  constructor(context: LeaderContext<Command>, now: Millis) {
    this.#context = context;
    this.#barrier = context.log.last.index + 1;
    this.#tracker = new ProgressTracker(context.id, context.configurations, context.timing);
    this.#tracker.update(this.#barrier, now);
    this.#activeAt = now;
  }

  /** Updates the set of tracked peers after a new configuration is appended. */
  configurationChanged(now: Millis): void {
    this.#tracker.update(this.#context.log.last.index, now);
  }

  get progress(): ReadonlyMap<ReplicaId, Progress> {
    return this.#tracker.status;
  }

  /** Whether the leader has committed an entry in its own term, and therefore all earlier entries too. */
  get isEstablished(): boolean {
    return this.#context.log.commit >= this.#barrier;
  }

  /** Returns the reason why a membership change or leadership transfer can't start now, if any. */
  changeRefusal(now: Millis): Refusal | undefined {
    const { configurations, log } = this.#context;
    if (this.#transfer !== undefined) return { type: "transferring", successor: this.#transfer.successor };
    if (this.hasLostQuorum(now)) return { type: "no-quorum" };
    if (!this.isEstablished) return { type: "term-not-established" };
    if (configurations.index > log.commit) return { type: "change-in-progress" };
    return undefined;
  }

  /** Returns a rejection if `replica` is too far behind to be promoted or become leader. */
  catchUpRefusal(replica: ReplicaId, now: Millis): Refusal | undefined {
    const { log, peerTimeout } = this.#context;
    const keepsUp = this.#tracker.peers.get(replica)?.keepsUp(log.commit, now, peerTimeout()) ?? false;
    return keepsUp ? undefined : { type: "learner-behind", matched: this.#matchedBy(replica) };
  }

  #matchedBy(replica: ReplicaId): LogIndex {
    return this.#tracker.peers.get(replica)?.matched ?? 0;
  }

  /**
   * The highest index that can be committed now. This is 0 until a quorum has stored an entry from the
   * current term, because replication alone isn't enough to commit entries from earlier terms (§3.6.2).
   */
  get committable(): LogIndex {
    const agreed = this.#tracker.quorumReached(this.#context.log.durable, ({ matched }) => matched);
    return agreed >= this.#barrier ? agreed : 0;
  }

  committed(index: LogIndex): void {
    while ((this.#uncommitted[0]?.through ?? NEVER) <= index) {
      this.#uncommittedBytes -= this.#uncommitted.shift()?.bytes ?? 0;
    }
  }

  /**
   * Whether a proposal of this size fits within the limit on uncommitted bytes. It always does if nothing
   * else is uncommitted.
   */
  hasRoomFor(bytes: number): boolean {
    return (
      this.#uncommittedBytes === 0 || this.#uncommittedBytes + bytes <= this.#context.limits.uncommittedBytes
    );
  }

  proposed(through: LogIndex, bytes: number): void {
    this.#uncommitted.push({ through, bytes });
    this.#uncommittedBytes += bytes;
  }

  onAppendResponse({ from, outcome, round }: AppendResponse, now: Millis): void {
    const peer = this.#responded(from, round, now);
    if (peer === undefined) return;
    const { log } = this.#context;
    if (outcome.type === "conflict") {
      const { at, hint } = outcome;
      peer.onConflict(at, log.lastWithin(Math.min(peer.matched, hint.index), hint.index, hint.term).index);
    } else if (outcome.through <= log.last.index) {
      peer.onMatched(outcome.through, log.termAt(outcome.through) !== undefined);
    }
  }

  onHeartbeatResponse({ from, round, quiesced }: HeartbeatResponse, now: Millis): void {
    const peer = this.#responded(from, round, now);
    if (peer === undefined) return;
    if (quiesced && round <= this.#round) peer.quiescedRound = Math.max(peer.quiescedRound, round);
    peer.onHeartbeatResponse(now);
  }

  #responded(from: ReplicaId, round: Round, now: Millis): PeerProgress | undefined {
    const peer = this.#tracker.peers.get(from);
    if (peer === undefined) return undefined;
    peer.respondedAt = now;
    if (round <= this.#round) peer.roundConfirmed = Math.max(peer.roundConfirmed, round);
    return peer;
  }

  onUnreachable(peer: ReplicaId): void {
    this.#tracker.peers.get(peer)?.onUnreachable();
  }

  snapshotReported(peer: ReplicaId, result: "delivered" | "failed", now: Millis): void {
    this.#tracker.peers.get(peer)?.snapshotReported(result, now);
  }

  /** When this leader must step down, unless more responses arrive (§6.2). */
  quorumLostAt(now: Millis): Millis {
    const respondedAt = this.#tracker.quorumReached(now, (peer) => peer.respondedAt);
    return respondedAt + this.#context.peerTimeout();
  }

  hasLostQuorum(now: Millis): boolean {
    return now >= this.quorumLostAt(now);
  }

  /** The replica to which leadership is being transferred. */
  get successor(): ReplicaId | undefined {
    return this.#transfer?.successor;
  }

  startTransfer(successor: ReplicaId, now: Millis): void {
    this.active(now);
    this.#transfer = { successor, until: now + this.#context.peerTimeout() };
  }

  get transferEndsAt(): Millis {
    return this.#transfer?.until ?? NEVER;
  }

  abortTransfer(): void {
    this.#transfer = undefined;
  }

  /** Records activity, which postpones going idle. */
  active(now: Millis): void {
    this.#activeAt = now;
  }

  /** Leaves the idle state, and starts a new round so that the followers wake up too. */
  wake(now: Millis): void {
    this.active(now);
    this.#quiesceRound = undefined;
    this.#needsRound = true;
    for (const peer of this.#tracker.peers.values()) peer.wake(now);
  }

  /** Whether all reachable peers have agreed to quiesce and no request has arrived since. */
  mayQuiesce(now: Millis): boolean {
    const round = this.#quiesceRound;
    if (round === undefined || !this.#isIdle(now)) return false;
    return this.#reachablePeers(now).every(({ quiescedRound }) => quiescedRound >= round);
  }

  #isIdle(now: Millis): boolean {
    const { log, timing } = this.#context;
    const { index } = log.last;
    if (now < this.#activeAt + (timing.quiesceAfter ?? NEVER)) return false;
    if (this.#transfer !== undefined || !this.reads.isEmpty) return false;
    if (log.commit < index || log.durable < index || this.hasLostQuorum(now)) return false;
    return this.#reachablePeers(now).every(({ matched }) => matched === index);
  }

  /** Returns the peers that have responded recently. Only these can keep the group from going idle. */
  #reachablePeers(now: Millis): readonly PeerProgress[] {
    const peerTimeout = this.#context.peerTimeout();
    return [...this.#tracker.peers.values()].filter(({ respondedAt }) => now < respondedAt + peerTimeout);
  }

  read(id: ReadId, requester: Requester | undefined): void {
    const { id: own, term, log } = this.#context;
    const isConfirmed =
      this.isEstablished &&
      requester?.term === term &&
      this.#tracker.isQuorum((voter) => voter === own || voter === requester.replica);
    if (isConfirmed) this.reads.addGranted(id, log.commit);
    else this.reads.add(id);
    if (requester) this.#tracker.peers.get(requester.replica)?.readStarted(log.commit, requester.commit);
  }

  /** Removes and returns the pending reads that a quorum has confirmed. */
  grantReads(): readonly ReadResult[] {
    if (this.reads.isEmpty) return [];
    const confirmed = this.#tracker.quorumReached(this.#round, ({ roundConfirmed }) => roundConfirmed);
    return this.reads.grant(confirmed, this.#context.log.commit);
  }

  /** When the next heartbeat is due; `undefined` if there are no peers. */
  get heartbeatDueAt(): Millis | undefined {
    let due: Millis | undefined;
    for (const peer of this.#tracker.peers.values()) {
      const { entriesDueAt = NEVER, commitNoticeDueAt = NEVER } = peer;
      const noticeDueAt = this.#hasUnsentCommit(peer) ? commitNoticeDueAt : NEVER;
      due = Math.min(due ?? NEVER, this.#heartbeatDueAt(peer), noticeDueAt, entriesDueAt);
    }
    return due;
  }

  /** Sends each peer any appends, heartbeats or snapshot offers that are due. */
  sendMessages(now: Millis, send: Send<Command>): void {
    const { log } = this.#context;
    const isIdle = this.#isIdle(now);
    if (!isIdle && this.#quiesceRound !== undefined) {
      // Withdraw the proposal to go idle. A new round wakes any followers that have already accepted it.
      this.#quiesceRound = undefined;
      this.#needsRound = true;
    }
    if (this.reads.needRound) this.reads.open(this.#beginRound(), Math.max(log.commit, this.#barrier));
    else if (this.#needsRound) this.#beginRound();
    if (isIdle) this.#quiesceRound ??= this.#beginRound();

    const responsive = new Set([this.#context.id]);
    for (const [id, peer] of this.#tracker.peers) {
      if (this.#mayWait(id, peer, responsive, now)) continue;
      peer.entriesDueAt = undefined;
      const appended = !this.#context.isCongested(id) && this.#sendAppends(id, peer, now, send);
      if (!appended && this.#needsHeartbeat(id, peer, now)) this.#sendHeartbeat(id, peer, now, send);
      if (peer.next > log.last.index && peer.isResponsive(now, this.#lagMax)) responsive.add(id);
    }
    this.#askSuccessor(now, send);
  }

  /**
   * Whether to hold back this peer's entries for a larger batch, because the others already form a quorum.
   */
  #mayWait(id: ReplicaId, peer: PeerProgress, responsive: ReadonlySet<ReplicaId>, now: Millis): boolean {
    const { log, mayLag } = this.#context;
    if (peer.next > log.last.index || !mayLag(id) || !peer.isResponsive(now, this.#lagMax)) return false;
    if (id === this.successor || peer.hasWaitingReads || this.#needsHeartbeat(id, peer, now)) return false;
    if (!this.#tracker.isQuorum((voter) => responsive.has(voter))) return false;
    if (peer.entriesDueAt === undefined && peer.next <= log.commit) return false;
    peer.entriesDueAt ??= now + this.#lagMax;
    return now < peer.entriesDueAt;
  }

  get #lagMax(): Millis {
    return this.#context.timing.commitNoticeAfter ?? 0;
  }

  #beginRound(): Round {
    this.#needsRound = false;
    this.#round += 1;
    return this.#round;
  }

  /** Sends as many appends as flow control allows. Returns true if it sent any. */
  #sendAppends(to: ReplicaId, peer: PeerProgress, now: Millis, send: Send<Command>): boolean {
    const { id: from, term, log, limits } = this.#context;
    const { commit } = log;
    let sent = false;
    for (;;) {
      const due = (peer.next <= log.last.index || peer.isUnverified) && peer.mayAppend(limits);
      if (!due && !peer.mayHaveLost) return sent;
      const index = peer.next - 1;
      const previousTerm = log.termAt(index);
      if (previousTerm === undefined) {
        this.#offerSnapshot(to, peer, now, send);
        return sent;
      }
      const hasEntries = due && peer.next <= log.last.index;
      const { entries, bytes } = hasEntries
        ? log.read(peer.next, limits.messageBytes)
        : { entries: [], bytes: 0 };
      const previous = { term: previousTerm, index };
      const round = this.#round;
      send({ type: "append-request", from, to, term, previous, entries, commit, round });
      this.#contacted(peer, Math.min(commit, index + entries.length), now);
      peer.appendSent(index + entries.length, bytes, now);
      sent = true;
    }
  }

  /**
   * Offers a snapshot to a peer that needs compacted entries. Does nothing if no snapshot covers them yet.
   */
  #offerSnapshot(to: ReplicaId, peer: PeerProgress, now: Millis, send: Send<Command>): void {
    const { id: from, term } = this.#context;
    const snapshot = this.#context.snapshot();
    if (snapshot === undefined || snapshot.last.index < peer.next) return;
    peer.snapshotOffered(snapshot.last.index, now);
    send({ type: "snapshot-offer", from, to, term, snapshot, round: this.#round });
  }

  #needsHeartbeat(id: ReplicaId, peer: PeerProgress, now: Millis): boolean {
    return (
      now >= this.#heartbeatDueAt(peer) ||
      this.#needsCommitNotice(peer, now) ||
      (peer.roundSent < this.#round && (this.#quiesceRound !== undefined || this.#tracker.isVoter(id)))
    );
  }

  #heartbeatDueAt({ contactedAt }: PeerProgress): Millis {
    return contactedAt + this.#context.timing.heartbeatInterval;
  }

  #needsCommitNotice(peer: PeerProgress, now: Millis): boolean {
    if (!this.#hasUnsentCommit(peer)) {
      peer.commitNoticeDueAt = undefined;
      return false;
    }
    peer.commitNoticeDueAt ??= now + this.#lagMax;
    return peer.hasWaitingReads || now >= peer.commitNoticeDueAt;
  }

  /**
   * Whether the peer has entries that it doesn't know are committed, and needs a heartbeat to tell it. That
   * is the case if no append is coming to carry the commit index, or if a read is waiting for it.
   */
  #hasUnsentCommit({ matched, commitSent, hasWaitingReads }: PeerProgress): boolean {
    const { log } = this.#context;
    return (hasWaitingReads || log.commit === log.last.index) && Math.min(log.commit, matched) > commitSent;
  }

  #sendHeartbeat(to: ReplicaId, peer: PeerProgress, now: Millis, send: Send<Command>): void {
    const { id: from, term, log } = this.#context;
    const commit = Math.min(log.commit, peer.matched);
    const quiesce = this.#quiesceRound !== undefined;
    send({ type: "heartbeat", from, to, term, commit, round: this.#round, quiesce });
    this.#contacted(peer, commit, now);
  }

  #contacted(peer: PeerProgress, commit: LogIndex, now: Millis): void {
    peer.contactedAt = now;
    peer.commitNoticeDueAt = undefined;
    peer.roundSent = this.#round;
    peer.commitSent = Math.max(peer.commitSent, commit);
  }

  /**
   * Asks the successor to campaign once it has the entire log. The message may be lost, so we resend it every
   * heartbeat interval.
   */
  #askSuccessor(now: Millis, send: Send<Command>): void {
    const { id: from, term, log, timing } = this.#context;
    const transfer = this.#transfer;
    if (transfer === undefined || this.#matchedBy(transfer.successor) < log.last.index) return;
    if (now < (transfer.askedAt ?? Number.NEGATIVE_INFINITY) + timing.heartbeatInterval) return;
    transfer.askedAt = now;
    send({ type: "timeout-now", from, to: transfer.successor, term, expected: log.last });
  }
}

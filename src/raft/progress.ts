/**
 * Tracks the leader's replication progress for each follower and learner. As in etcd, a peer is in one of
 * three states:
 *
 * - `probe`: we send one append at a time, to find the last matching entry.
 * - `replicate`: we stream appends, up to the in-flight limits.
 * - `snapshot`: we send no appends until the peer has installed a snapshot.
 */
import type { ConfigurationHistory } from "./configuration-history.ts";
import type { Configuration, LogIndex, Millis, ReplicaId, Round } from "./messages.ts";
import { isQuorum, isVoter, quorumReached, replicasOf } from "./quorum.ts";
import type { Limits, Progress, Timing } from "./raft.ts";

interface InFlight {
  readonly last: LogIndex;
  readonly bytes: number;
  readonly sentAt: Millis;
}

export class PeerProgress {
  /** The highest index that the peer is known to have persisted. Never decreases. */
  matched: LogIndex = 0;
  /** The index of the next entry to send. */
  next: LogIndex;

  /** When the peer last responded. Initialized to the time at which the leader started tracking it. */
  respondedAt: Millis;
  /** When the last message was sent. */
  contactedAt: Millis;
  roundSent: Round = 0;
  /** The newest round that the peer has responded to. */
  roundConfirmed: Round = 0;
  /** The newest round in which the peer agreed to quiesce. */
  quiescedRound: Round = 0;
  /** The highest commit index sent to the peer. */
  commitSent: LogIndex = 0;
  /**
   * The deadline for sending the peer the new commit index in a heartbeat, unless an append carries it first.
   */
  commitNoticeDueAt: Millis | undefined;
  /** The index that the peer must apply before it can serve its pending reads. */
  readsWaitFor: LogIndex = 0;
  /** The deadline for sending entries that are being held back for batching. */
  entriesDueAt: Millis | undefined;

  readonly #timing: Timing;
  #type: "probe" | "replicate" | "snapshot" = "probe";
  /** When the outstanding probe was sent. */
  #probedAt: Millis | undefined;
  /** The last index of the offered snapshot. */
  #offered: { readonly index: LogIndex; readonly at: Millis } = { index: 0, at: 0 };
  #inFlight: InFlight[] = [];
  #inFlightBytes = 0;
  #mayHaveLost = false;

  constructor(next: LogIndex, now: Millis, timing: Timing) {
    this.#timing = timing;
    this.next = next;
    this.respondedAt = now;
    this.contactedAt = now - timing.heartbeatInterval;
  }

  mayAppend(limits: Limits): boolean {
    if (this.#type === "snapshot") return false;
    if (this.#type === "probe") return this.#probedAt === undefined;
    return this.#inFlight.length < limits.inFlightMessages && this.#inFlightBytes < limits.inFlightBytes;
  }

  /** Whether in-flight appends may have been lost, in which case the leader checks with an empty append. */
  get mayHaveLost(): boolean {
    return this.#mayHaveLost;
  }

  /**
   * Whether the peer needs a probe even if there are no entries to send. If a snapshot's acknowledgment is
   * lost, this is the only way to learn that the peer has installed it.
   */
  get isUnverified(): boolean {
    return this.#type === "probe" && this.matched < this.next - 1;
  }

  /**
   * Records that a read on the peer is waiting for the entry at `index`. `known` is the peer's commit index.
   */
  readStarted(index: LogIndex, known: LogIndex): void {
    this.readsWaitFor = index;
    // The peer may not have the commit index that we sent, if heartbeats were lost or it restarted.
    this.commitSent = Math.min(this.commitSent, known);
  }

  /** Whether reads on the peer are waiting for a commit index that we haven't sent yet. */
  get hasWaitingReads(): boolean {
    return this.readsWaitFor > this.commitSent;
  }

  /** Whether the peer is in the `replicate` state and is acknowledging appends within `peerTimeout`. */
  isResponsive(now: Millis, peerTimeout: Millis): boolean {
    const [oldest] = this.#inFlight;
    return this.#type === "replicate" && (oldest === undefined || now < oldest.sentAt + peerTimeout);
  }

  /**
   * Whether the peer has caught up, meaning that it has been sent everything up to `commit` and is
   * acknowledging appends within `peerTimeout`. Unlike a fixed limit on missing entries, this adapts to the
   * load and the network. A peer in the `probe` state can also qualify, because after being unreachable it
   * stays in that state until there is a new entry.
   */
  keepsUp(commit: LogIndex, now: Millis, peerTimeout: Millis): boolean {
    if (this.#type === "probe") return this.matched >= commit && now < this.respondedAt + peerTimeout;
    return (this.next > commit || this.entriesDueAt !== undefined) && this.isResponsive(now, peerTimeout);
  }

  /** Records that we sent an append ending at index `last`. */
  appendSent(last: LogIndex, bytes: number, now: Millis): void {
    if (this.#type === "probe") {
      this.#probedAt = now;
      return;
    }
    this.#mayHaveLost = false;
    if (last < this.next) return;
    this.next = last + 1;
    this.#inFlight.push({ last, bytes, sentAt: now });
    this.#inFlightBytes += bytes;
  }

  snapshotOffered(index: LogIndex, now: Millis): void {
    this.#probeFrom(index + 1);
    this.#type = "snapshot";
    this.#offered = { index, at: now };
  }

  /**
   * Returns to the `probe` state after a snapshot transfer. We act as if a probe were already in flight, so
   * that the next append waits for the peer to respond. An append response tells us how far its log matches,
   * and a heartbeat response allows another probe.
   */
  snapshotReported(result: "delivered" | "failed", now: Millis): void {
    if (this.#type !== "snapshot") return;
    this.#probeFrom(result === "delivered" ? this.#offered.index + 1 : this.matched + 1);
    this.#probedAt = now;
  }

  /**
   * Records that the peer's log matches ours up to `through`. `readable` is false if we have compacted the
   * entries that follow.
   */
  onMatched(through: LogIndex, readable: boolean): void {
    if (through < this.matched) return;
    this.matched = through;
    if (this.#type === "snapshot" && !readable) return;
    this.next = Math.max(this.next, through + 1);
    if (this.#type !== "replicate") {
      this.#probeFrom(through + 1);
      this.#type = "replicate";
    }
    while ((this.#inFlight[0]?.last ?? Number.POSITIVE_INFINITY) <= through) {
      this.#inFlightBytes -= this.#inFlight.shift()?.bytes ?? 0;
    }
  }

  /**
   * Handles an append that the peer rejected because its entry at index `at` is different or missing.
   * `agreeing` is the last index at which the logs may still match. Rejections of outdated appends are
   * ignored.
   */
  onConflict(at: LogIndex, agreeing: LogIndex): void {
    if (this.#type === "snapshot") return;
    const expected = this.#type === "probe" ? at === this.next - 1 : at < this.next;
    if (!expected || at <= this.matched) return;
    this.#probeFrom(Math.max(this.matched, Math.min(agreeing, at - 1)) + 1);
  }

  /**
   * Uses a heartbeat response to detect lost appends. If an append has been outstanding for more than a
   * heartbeat interval, we resend the probe, or send an empty append in the `replicate` state. Otherwise,
   * losing a full window of appends would block replication forever. Snapshot offers have a separate timeout.
   */
  onHeartbeatResponse(now: Millis): void {
    const { heartbeatInterval, snapshotTimeout } = this.#timing;
    if (this.#type === "snapshot") {
      if (now >= this.#offered.at + (snapshotTimeout ?? Number.POSITIVE_INFINITY)) {
        this.#probeFrom(this.matched + 1);
      }
      return;
    }
    const since = this.#type === "probe" ? this.#probedAt : this.#inFlight[0]?.sentAt;
    if (since === undefined || now < since + heartbeatInterval) return;
    this.#probedAt = undefined;
    this.#mayHaveLost = this.#type === "replicate";
  }

  /**
   * Resets the timers after the group was idle. The peer had no reason to respond during that time, and is
   * now due a heartbeat.
   */
  wake(now: Millis): void {
    this.respondedAt = now;
    this.contactedAt = now - this.#timing.heartbeatInterval;
  }

  /**
   * Handles a message that couldn't be delivered. An outstanding probe stays outstanding, because otherwise
   * we would resend it in a tight loop.
   */
  onUnreachable(): void {
    if (this.#type === "replicate") this.#probeFrom(this.matched + 1);
  }

  get status(): Progress {
    const { matched, next } = this;
    if (this.#type === "snapshot") return { type: "snapshot", matched, offered: this.#offered.index };
    if (this.#type === "probe")
      return { type: "probe", matched, next, waiting: this.#probedAt !== undefined };
    const inFlight = { messages: this.#inFlight.length, bytes: this.#inFlightBytes };
    return { type: "replicate", matched, next, inFlight };
  }

  #probeFrom(next: LogIndex): void {
    this.#type = "probe";
    this.#probedAt = undefined;
    this.#inFlight = [];
    this.#inFlightBytes = 0;
    this.#mayHaveLost = false;
    this.next = next;
  }
}

/** The progress of all members of the current configuration except the leader. */
export class ProgressTracker {
  readonly #id: ReplicaId;
  readonly #configurations: ConfigurationHistory;
  readonly #timing: Timing;
  readonly peers = new Map<ReplicaId, PeerProgress>();

  constructor(id: ReplicaId, configurations: ConfigurationHistory, timing: Timing) {
    this.#id = id;
    this.#configurations = configurations;
    this.#timing = timing;
  }

  get #configuration(): Configuration {
    const { current } = this.#configurations;
    if (current === undefined) throw new Error(`${this.#id} leads without a configuration`);
    return current;
  }

  /**
   * Adds and removes peers to match the current configuration. Replication to a new peer starts at index
   * `next`.
   */
  update(next: LogIndex, now: Millis): void {
    const members = replicasOf(this.#configuration).filter((member) => member !== this.#id);
    for (const peer of this.peers.keys()) {
      if (!members.includes(peer)) this.peers.delete(peer);
    }
    for (const peer of members) {
      if (!this.peers.has(peer)) this.peers.set(peer, new PeerProgress(next, now, this.#timing));
    }
  }

  isQuorum(agrees: (voter: ReplicaId) => boolean): boolean {
    return isQuorum(this.#configuration, agrees);
  }

  isVoter(peer: ReplicaId): boolean {
    return isVoter(this.#configuration, peer);
  }

  /**
   * Returns the highest value that a quorum has reached. `own` is the leader's value, which counts only if
   * the leader is a voter.
   */
  quorumReached(own: number, reachedBy: (peer: PeerProgress) => number): number {
    return quorumReached(this.#configuration, (voter) => {
      if (voter === this.#id) return own;
      const progress = this.peers.get(voter);
      return progress === undefined ? Number.NEGATIVE_INFINITY : reachedBy(progress);
    });
  }

  get status(): ReadonlyMap<ReplicaId, Progress> {
    return new Map(Array.from(this.peers, ([id, peer]) => [id, peer.status]));
  }
}

/**
 * A Raft replica as a pure state machine: no I/O, no timer, no clock and no source of randomness of its
 * own. The same options and the same sequence of calls give the same sequence of {@link Ready} batches.
 * The *host* passes in messages, time and requests, and carries out the batches:
 *
 * ```ts
 * raft.tick(now)                                // 1. the time first, always
 * raft.step(message)                            // 2. then the event: a message or a request
 * for (let ready; (ready = raft.takeReady()); ) {
 *   send(ready.sendNow)                         // 3. may overlap with the write
 *   database.transaction(() => {                // 4. one atomic, durable write
 *     write(ready.persist)
 *     apply(ready.committed)
 *   })
 *   raft.advance({ persisted: ready.sequence, applied: lastIndexOf(ready.committed) })
 *   send(ready.sendAfterPersist)                // 5. only after step 4 is durable
 *   answer(ready.reads)
 * }
 * scheduleNextTick(raft.wakeAt)                 // 6. `undefined`: no timer is needed
 * ```
 *
 * All types of this contract are in this file; what replicas send to each other is in `messages.ts`.
 */
import type {
  Configuration,
  Entry,
  LogIndex,
  LogPosition,
  Message,
  Millis,
  ReplicaId,
  SnapshotDescriptor,
  Term,
} from "./messages.ts";

export interface Raft<Command> {
  /**
   * Advances the clock to `now` and handles any expired timeouts. Call it at {@link wakeAt} and before every
   * other input.
   *
   * @param time The timestamp for new entries, which defaults to `now`. It doesn't affect timeouts.
   */
  tick(now: Millis, time?: Millis): void;

  /**
   * Handles a message from another replica. Never throws for a message that a correct replica could have
   * sent. Impossible messages are dropped, such as one from a second leader in the same term, or one that
   * contradicts committed entries.
   */
  step(message: Message<Command>): void;

  /**
   * Atomically appends commands to the leader's log, at consecutive indexes. Returns the position of the last
   * one.
   */
  propose(...commands: readonly Command[]): Appended | Refused;

  /**
   * Proposes a membership change. Only one can be in progress at a time. Adding or removing a single voter
   * takes one entry, and larger changes use joint consensus.
   */
  proposeMembership(changes: readonly MembershipChange[]): Appended | Refused;

  /**
   * Appends a no-op entry. By acknowledging it, a replica proves that it was running and able to write after
   * this call.
   */
  proposeBarrier(): Appended | Refused;

  /**
   * Requests an index at which a read is linearizable. The result is delivered in {@link Ready.reads}.
   *
   * @param requester The replica that will serve the read, if it isn't the leader.
   */
  readIndex(id: ReadId, requester?: Requester): Started | Refused;

  /**
   * Transfers leadership to `successor` once it has the entire log. Proposals are rejected in the meantime.
   * If the successor doesn't take over within `timing.leaderStickiness`, this replica remains the leader.
   */
  transferLeadership(successor: ReplicaId): Started | Refused;

  /** Starts an election immediately. Has no effect on a leader or a learner. */
  campaign(): void;

  /**
   * Wakes an idle group, or keeps it awake for another `timing.quiesceAfter`, without proposing or reading
   * anything.
   */
  stayAwake(): void;

  /**
   * Reports that the leader of `term` is definitely gone, for example because its process has exited. This
   * replica then campaigns without waiting for its election timeout. With `preVote`, a false report is
   * harmless unless a quorum makes the same mistake.
   */
  reportLeaderGone(term: Term): void;

  /**
   * Extends `timing.leaderStickiness` and the election timeouts by `slack`, including timeouts that are
   * already running. Use it when storage or the network is slow. It may be called before {@link tick}, and
   * affects only liveness, never safety.
   */
  extendTimeouts(slack: Millis): void;

  /** Reports that a message to `peer` couldn't be delivered. */
  reportUnreachable(peer: ReplicaId): void;

  /**
   * Reports the result of a snapshot transfer. Call it for every offer, or replication to that peer stays
   * paused until `timing.snapshotTimeout`. After a failure, the snapshot is offered again as soon as the peer
   * responds.
   */
  reportSnapshot(peer: ReplicaId, result: "delivered" | "failed"): void;

  /**
   * Builds the descriptor for a snapshot at index `at`, which must be between the latest snapshot and the
   * last entry delivered in `Ready.committed`.
   */
  describeSnapshot(at: LogIndex, handle: string): SnapshotDescriptor;

  /**
   * Reports that a snapshot is durable and can be offered to followers. The host may then delete the log
   * entries that it covers.
   */
  snapshotTaken(snapshot: SnapshotDescriptor): void;

  /**
   * Returns the next batch of work, or undefined if there is none. The leader generates its messages here, so
   * all inputs since the previous call share one append per follower.
   */
  takeReady(): Ready<Command> | undefined;

  /** Reports which work the host has finished. Calls are idempotent. */
  advance(done: Advance): void;

  /** When {@link tick} must be called next; `undefined` while nothing is scheduled. */
  readonly wakeAt: Millis | undefined;

  /** The timestamp that a new entry would receive now. It is never earlier than the last entry's. */
  readonly entryTime: Millis;

  /**
   * The replica's current status. It is cheap to read, with a cost at most linear in the number of members.
   */
  readonly status: Status;
}

export interface RaftOptions<Command> {
  readonly id: ReplicaId;
  readonly restored: RestoredState;
  readonly log: LogReader<Command>;
  readonly timing: Timing;
  readonly limits: Limits;
  readonly now: Millis;
  /** Returns a number in `[0, 1)`. The core's only source of randomness. */
  readonly random: () => number;
  /** Size of a command in bytes. Called several times per command, so it must be cheap. */
  readonly sizeOf: (command: Command) => number;
  /**
   * Enables pre-vote, in which a replica starts an election only once a quorum has indicated that it would
   * win (§9.6).
   */
  readonly preVote: boolean;
  /**
   * Enables two checks: voters ignore elections while they are hearing from a leader (§4.2.3), and a leader
   * steps down if it stops hearing from a quorum (§6.2).
   */
  readonly checkQuorum: boolean;
  /**
   * Whether to delay this follower's entries by up to `timing.commitNoticeAfter` when the other replicas
   * already form a quorum. It then receives them together with the commit index. This saves messages, and
   * keeps the follower from slowing down the commit if the replicas share a CPU. By default, no follower is
   * delayed.
   */
  readonly mayLag?: (peer: ReplicaId) => boolean;
  /**
   * Whether the host is still transferring large appends to this follower. If so, the leader sends it only
   * heartbeats, because further appends would overtake or duplicate those in flight. The host must not report
   * congestion indefinitely. By default, no link is congested.
   */
  readonly isCongested?: (peer: ReplicaId) => boolean;
  /**
   * Starts the replica idle, with no timers until the first message or request. This is for hosts that evict
   * idle replicas from memory and recreate them on demand.
   */
  readonly startQuiesced: boolean;
}

export interface Timing {
  /** The maximum time between two messages from the leader to a follower. */
  readonly heartbeatInterval: Millis;
  /**
   * The timeout for three things: how long voters ignore elections after hearing from their leader, how long
   * a leader can go without hearing from a quorum, and how long a leadership transfer may take. It must be
   * the same on every replica.
   */
  readonly leaderStickiness: Millis;
  /**
   * The range from which each election timeout is chosen at random. `min` must be at least
   * `leaderStickiness`. Give preferred leaders lower values. A candidate's timeout starts once its own vote
   * is durable, and doubles with each leaderless term, up to eight times its base value.
   */
  readonly electionTimeout: readonly [min: Millis, max: Millis];
  /** How long the group waits without requests before going idle. By default, it never does. */
  readonly quiesceAfter?: Millis;
  /**
   * How long the leader waits to piggyback a new commit index on an append before sending it in a heartbeat.
   * This is also how long it batches entries for a follower that may lag. By default, it doesn't wait.
   */
  readonly commitNoticeAfter?: Millis;
  /**
   * How long to wait for `reportSnapshot` before abandoning a snapshot offer. By default, there is no limit.
   */
  readonly snapshotTimeout?: Millis;
}

export interface Limits {
  /** The maximum size of one command. */
  readonly entryBytes: number;
  /** The maximum size of the entries in one append. A single entry may exceed it. */
  readonly messageBytes: number;
  /** The maximum number of unacknowledged appends per follower. */
  readonly inFlightMessages: number;
  readonly inFlightBytes: number;
  /** The maximum total size of uncommitted commands. Beyond this, the leader rejects proposals. */
  readonly uncommittedBytes: number;
  /** The maximum size of the committed entries in one `Ready` batch. */
  readonly committedBytes: number;
}

/** A replica's initial state, as read from storage. It is empty for a new replica. */
export interface RestoredState {
  readonly hardState: HardState;
  /**
   * The configuration as of the snapshot, or the initial one if there is no snapshot. Later configurations
   * are read from the log. Omit it for a replica that will join an existing group. Such a replica doesn't
   * vote or campaign until it receives one.
   */
  readonly configuration?: Configuration;
  /** The newest durable snapshot. */
  readonly snapshot?: SnapshotDescriptor;
  /** The last entry that the restored state machine includes. */
  readonly applied: LogIndex;
}

/**
 * The replica's persistent state. `term` and `vote` must be durable before sending any message that depends
 * on them. The other fields are only hints.
 */
export interface HardState {
  readonly term: Term;
  readonly vote?: ReplicaId | undefined;
  readonly commit: LogIndex;
  readonly leader?: ReplicaId | undefined;
}

/**
 * Provides synchronous access to the durable log. The core keeps newer entries in memory until the host
 * reports them as durable.
 */
export interface LogReader<Command> {
  /** The index of the oldest entry, or `lastIndex + 1` if the log is empty. */
  readonly firstIndex: LogIndex;
  /** The index of the newest entry, or the snapshot's last index if the log is empty. */
  readonly lastIndex: LogIndex;
  /**
   * Returns an entry's term, or undefined if the index is outside the log. It must also work for
   * `firstIndex - 1`.
   */
  termAt(index: LogIndex): Term | undefined;
  /** Reads the entries in `[start, end)`. Stops early at `maxBytes`, but always returns at least one. */
  read(start: LogIndex, end: LogIndex, maxBytes: number): readonly Entry<Command>[];
}

/**
 * One batch of work. The host must keep this order:
 *
 * | # | action                               | may begin               | must precede      |
 * |---|--------------------------------------|-------------------------|-------------------|
 * | 1 | send `sendNow`                       | at once                 | —                 |
 * | 2 | write `persist`, atomically          | after batch n−1's write | 3, 4, 5           |
 * | 3 | apply `committed`, in order, once    | with 2, or after it     | answering clients |
 * | 4 | `advance({ persisted })`             | when 2 is durable       | —                 |
 * | 5 | send `sendAfterPersist`              | when 2 is durable       | —                 |
 * | 6 | `advance({ applied })`, answer reads | when 3 is done          | —                 |
 *
 * Some platforms delay every message sent after a write until the write is durable, and end the process
 * if it fails. There, 4, 5 and 6 may follow 2 at once, and `sendNow` must be sent *before* the write.
 *
 * Batches are written in `sequence` order, and several may be in progress. A batch is durable when it and
 * all batches before it are, also if it has nothing to write itself.
 */
export interface Ready<Command> {
  /** The batch's sequence number, starting at 1. */
  readonly sequence: number;
  /**
   * Messages that can be sent before `persist` is durable. This lets followers write in parallel with the
   * leader (§10.2.1).
   */
  readonly sendNow: readonly Message<Command>[];
  readonly persist?: Persist<Command>;
  /** Votes, vote requests and acknowledgments. These make promises that must survive a crash. */
  readonly sendAfterPersist: readonly Message<Command>[];
  /** The entries to apply, in order and exactly once. If `persist.snapshot` is set, install it first. */
  readonly committed: readonly Entry<Command>[];
  readonly reads: readonly ReadResult[];
}

/**
 * One atomic write. In order: install the snapshot, which replaces log and state machine; delete all
 * stored entries from `entries[0].index` on; append `entries`; store `hardState`.
 */
export interface Persist<Command> {
  readonly snapshot?: SnapshotDescriptor;
  readonly entries: readonly Entry<Command>[];
  readonly hardState?: HardState;
  /**
   * False if only the `commit` and `leader` hints changed. The host may then defer this write until the next
   * one, provided that `sendAfterPersist` is empty.
   */
  readonly mustSync: boolean;
}

export interface Advance {
  /** All batches up to this sequence are durable. */
  readonly persisted?: number;
  /** The state machine includes all entries up to this index. */
  readonly applied?: LogIndex;
}

export type MembershipChange =
  | { readonly type: "add-learner"; readonly replica: ReplicaId }
  /** Turns a learner into a voter. Rejected with `learner-behind` until the learner has caught up. */
  | { readonly type: "promote"; readonly replica: ReplicaId }
  /** A leader that removes itself steps down when the change is committed (§4.2.2). */
  | { readonly type: "remove"; readonly replica: ReplicaId };

/** Identifies one read. A retry needs a new identifier. */
export type ReadId = string;

/** A replica that asks the leader for a read index. */
export interface Requester {
  readonly replica: ReplicaId;
  /** The requester's term, read at some point after the read started. */
  readonly term: Term;
  /** The requester's commit index. */
  readonly commit: LogIndex;
}

/**
 * The proposal was appended to the log. It is committed if and only if {@link Ready.committed} later contains
 * an entry at exactly this position.
 */
export interface Appended {
  readonly type: "appended";
  readonly position: LogPosition;
}

/** The request was accepted. Its result will appear in a later batch or in the status. */
export interface Started {
  readonly type: "started";
}

/** The request was rejected and had no effect. */
export interface Refused {
  readonly type: "refused";
  readonly refusal: Refusal;
}

export type Refusal =
  | { readonly type: "not-leader"; readonly leader?: ReplicaId }
  /** Leadership is being transferred. Try again at the successor. */
  | { readonly type: "transferring"; readonly successor: ReplicaId }
  /** The leader has not heard from a majority within `timing.leaderStickiness`. */
  | { readonly type: "no-quorum" }
  /** The proposal would exceed `limits.uncommittedBytes`. */
  | { readonly type: "overloaded" }
  /** A command exceeds `limits.entryBytes`. */
  | { readonly type: "too-large" }
  /** The previous membership change is not committed yet. */
  | { readonly type: "change-in-progress" }
  /** The leader has not committed an entry of its own term yet. */
  | { readonly type: "term-not-established" }
  /** The learner being promoted, or the target of a leadership transfer, hasn't caught up. */
  | { readonly type: "learner-behind"; readonly matched: LogIndex }
  | { readonly type: "invalid-change"; readonly reason: string };

export type Outcome = Appended | Started | Refused;

export function refused(refusal: Refusal): Refused {
  return { type: "refused", refusal };
}

export type ReadResult =
  /** The read is linearizable once the local state machine has applied `index`. */
  | { readonly type: "granted"; readonly id: ReadId; readonly index: LogIndex }
  /** This replica stopped leading before the read was confirmed. */
  | { readonly type: "aborted"; readonly id: ReadId; readonly refusal: Refusal };

interface StatusBase {
  readonly id: ReplicaId;
  readonly term: Term;
  readonly vote?: ReplicaId;
  readonly leader?: ReplicaId;
  readonly lastLog: LogPosition;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  /** The configuration in effect, which may not be committed yet. */
  readonly configuration?: Configuration;
  /** Whether the replica is idle, with its timers stopped. */
  readonly quiesced: boolean;
}

export interface LeaderStatus extends StatusBase {
  readonly role: "leader";
  readonly progress: ReadonlyMap<ReplicaId, Progress>;
  /** Set while leadership is being transferred. */
  readonly successor?: ReplicaId;
}

interface CandidateStatus extends StatusBase {
  readonly role: "pre-candidate" | "candidate";
  /** Votes received. This replica's own is included once it is durable. */
  readonly votes: ReadonlyMap<ReplicaId, boolean>;
}

interface FollowerStatus extends StatusBase {
  readonly role: "follower" | "learner";
}

export type Status = LeaderStatus | CandidateStatus | FollowerStatus;

/** What a leader knows about another replica. */
export type Progress =
  /** Looking for the last matching entry, with one append at a time. */
  | {
      readonly type: "probe";
      readonly matched: LogIndex;
      readonly next: LogIndex;
      readonly waiting: boolean;
    }
  /** Streaming entries, within the limits for appends in flight. */
  | {
      readonly type: "replicate";
      readonly matched: LogIndex;
      readonly next: LogIndex;
      readonly inFlight: { readonly messages: number; readonly bytes: number };
    }
  /** Waiting for a snapshot to be installed. */
  | { readonly type: "snapshot"; readonly matched: LogIndex; readonly offered: LogIndex };

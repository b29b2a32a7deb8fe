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
   * Set the clock to `now` and do what is due. Call it at {@link wakeAt} and before every other input.
   *
   * @param time for new entries, if it is not `now`. No timeout depends on it
   */
  tick(now: Millis, time?: Millis): void;

  /**
   * Handle a message from another replica. Never throws for a message that a replica could have sent.
   * Impossible ones (a second leader in a term, entries that contradict committed ones) are dropped.
   */
  step(message: Message<Command>): void;

  /**
   * Append commands to the leader's log, all or none. The position returned is that of the last one;
   * the others are directly before it, in order.
   */
  propose(...commands: readonly Command[]): Appended | Refused;

  /**
   * Change the membership, one change at a time. A change of one vote takes one entry, a change of more
   * votes goes through a joint configuration.
   */
  proposeMembership(changes: readonly MembershipChange[]): Appended | Refused;

  /** Append a no-op entry. A replica that acknowledges it was running, and able to write, after this call. */
  proposeBarrier(): Appended | Refused;

  /**
   * Ask for an index at which a read is linearizable. The answer is in {@link Ready.reads}.
   *
   * @param requester if another replica asks for it
   */
  readIndex(id: ReadId, requester?: Requester): Started | Refused;

  /**
   * Hand leadership to `successor` once it holds the whole log. Proposals are refused meanwhile. This
   * replica goes on leading if the successor has not taken over within `timing.leaderStickiness`.
   */
  transferLeadership(successor: ReplicaId): Started | Refused;

  /** Start an election now. Has no effect on a leader or a learner. */
  campaign(): void;

  /** Wake a quiescent group, or keep it awake for another `timing.quiesceAfter`, though nothing is proposed or read. */
  stayAwake(): void;

  /**
   * The leader of `term` certainly leads no longer, for example because its process has ended. This replica then does not wait for
   * its election timeout. A mistake has no effect unless a majority makes it, if `preVote` is set.
   */
  reportLeaderGone(term: Term): void;

  /**
   * Writes or messages are slow: from now on `timing.leaderStickiness` and the election timeouts are longer by `slack`, also
   * those that are running. It may be called before {@link tick}. Only progress depends on it, safety does not.
   */
  extendTimeouts(slack: Millis): void;

  /** A message to `peer` could not be delivered. */
  reportUnreachable(peer: ReplicaId): void;

  /**
   * How the transfer of an offered snapshot ended. Must be called for every offer, or that peer receives
   * nothing more until `timing.snapshotTimeout`. After a failure the snapshot is offered again as soon as
   * the peer responds.
   */
  reportSnapshot(peer: ReplicaId, result: "delivered" | "failed"): void;

  /**
   * The descriptor for an image of the state machine at `at`, which must not exceed the entries handed
   * out and not precede the newest snapshot.
   */
  describeSnapshot(at: LogIndex, handle: string): SnapshotDescriptor;

  /** An image is durable and may be offered to followers. The host may now delete log entries up to its end. */
  snapshotTaken(snapshot: SnapshotDescriptor): void;

  /**
   * The next batch of work, or `undefined` if there is none. What a leader sends is decided here, so that
   * everything passed in before the call shares one append per follower.
   */
  takeReady(): Ready<Command> | undefined;

  /** Report finished work. Repeating a report has no effect. */
  advance(done: Advance): void;

  /** When {@link tick} must be called next; `undefined` while nothing is scheduled. */
  readonly wakeAt: Millis | undefined;

  /** The time that an entry would get if it were appended now. Never earlier than that of the last entry. */
  readonly entryTime: Millis;

  /** Reading the status is cheap: it costs no more than the size of the membership. */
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
  /** Ask for votes only after a majority said that it would grant them (§9.6). */
  readonly preVote: boolean;
  /**
   * Voters ignore elections while they hear from a leader, and a leader that does not hear from a
   * majority steps down (§4.2.3, §6.2).
   */
  readonly checkQuorum: boolean;
  /**
   * Whether this follower gets new entries up to `timing.commitNoticeAfter` later, together with the commit index, if the others
   * suffice for a majority. It saves messages, and the commit does not compete with it for a shared processor. By default no
   * follower waits.
   */
  readonly mayLag?: (peer: ReplicaId) => boolean;
  /**
   * Whether the host is still transferring large appends to this follower. The follower then gets only heartbeats, because further
   * appends would overtake or repeat those. The host must end this state in bounded time. By default no link is congested.
   */
  readonly isCongested?: (peer: ReplicaId) => boolean;
  /**
   * Start without timers, until the first message or request. For a host that unloads idle replicas and
   * creates the core again when an event arrives.
   */
  readonly startQuiesced: boolean;
}

export interface Timing {
  /** Longest time without a message from the leader to a follower. */
  readonly heartbeatInterval: Millis;
  /**
   * How long voters ignore elections after a message from their leader, how long a leader leads without
   * hearing from a majority, and how long a transfer of leadership may take. The same on every replica.
   */
  readonly leaderStickiness: Millis;
  /**
   * Range of the election timeout, drawn again for each wait. `min` must not be less than `leaderStickiness`.
   * Replicas that should rather lead than others get lower values. A candidate's timeout begins when its
   * own vote is durable. It doubles with each term that passes without a leader, up to eight times its length.
   */
  readonly electionTimeout: readonly [min: Millis, max: Millis];
  /** The group quiesces after this time without requests. Never, if absent. */
  readonly quiesceAfter?: Millis;
  /**
   * How long a leader waits for an append that can carry a new commit index, before it sends a heartbeat
   * for it, and for more entries before it sends them to a follower that may lag. Not at all, if absent.
   */
  readonly commitNoticeAfter?: Millis;
  /** A snapshot offer without a report is given up after this time. Never, if absent. */
  readonly snapshotTimeout?: Millis;
}

export interface Limits {
  /** Largest command. */
  readonly entryBytes: number;
  /** Entries in one append. A single entry may exceed it. */
  readonly messageBytes: number;
  /** Unacknowledged appends to one follower. */
  readonly inFlightMessages: number;
  readonly inFlightBytes: number;
  /** Uncommitted commands beyond which a leader refuses proposals. */
  readonly uncommittedBytes: number;
  /** Committed entries in one batch. */
  readonly committedBytes: number;
}

/** What a replica starts from: empty for a new one, read back from storage for any other. */
export interface RestoredState {
  readonly hardState: HardState;
  /**
   * The configuration at the snapshot, or the initial one if there is no snapshot; later ones are read
   * from the log. A replica that is to be added to a group has none, and does not vote or campaign until
   * it has received one.
   */
  readonly configuration?: Configuration;
  /** The newest durable snapshot. */
  readonly snapshot?: SnapshotDescriptor;
  /** The last entry that the restored state machine includes. */
  readonly applied: LogIndex;
}

/** `term` and `vote` must be durable before messages that depend on them are sent. The rest are hints. */
export interface HardState {
  readonly term: Term;
  readonly vote?: ReplicaId | undefined;
  readonly commit: LogIndex;
  readonly leader?: ReplicaId | undefined;
}

/** Synchronous access to the durable log. Entries that are not reported durable yet are in the core's memory. */
export interface LogReader<Command> {
  /** Index of the oldest entry; `lastIndex + 1` if there is none. */
  readonly firstIndex: LogIndex;
  /** Index of the newest entry, or that of the snapshot if there is none. */
  readonly lastIndex: LogIndex;
  /** Must also be known for `firstIndex - 1`; `undefined` outside of the log. */
  termAt(index: LogIndex): Term | undefined;
  /** Entries from `start` up to but excluding `end`; fewer if they exceed `maxBytes`, but at least one. */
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
  /** Counts batches from 1. */
  readonly sequence: number;
  /** Messages that do not depend on this replica's disk. Followers can write while the leader does (§10.2.1). */
  readonly sendNow: readonly Message<Command>[];
  readonly persist?: Persist<Command>;
  /** Votes, vote requests and acknowledgements: they must still be true after a crash. */
  readonly sendAfterPersist: readonly Message<Command>[];
  /** Entries to apply, in order, each once. They follow `persist.snapshot` if there is one. */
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
  /** False if only hints changed: the write may wait for the next one if `sendAfterPersist` is empty. */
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
  /** Give a learner a vote. Refused as `learner-behind` until the learner has caught up. */
  | { readonly type: "promote"; readonly replica: ReplicaId }
  /** A leader that removes itself steps down when the change is committed (§4.2.2). */
  | { readonly type: "remove"; readonly replica: ReplicaId };

/** Identifies one read. A retry needs a new identifier. */
export type ReadId = string;

/** A replica that asks the leader for a read index. */
export interface Requester {
  readonly replica: ReplicaId;
  /** The term that it was in at some time after the read had begun. */
  readonly term: Term;
  /** The commit index that it knows. */
  readonly commit: LogIndex;
}

/** The entry is committed if and only if {@link Ready.committed} contains an entry with exactly this position. */
export interface Appended {
  readonly type: "appended";
  readonly position: LogPosition;
}

/** The result is in later batches or in the status. */
export interface Started {
  readonly type: "started";
}

/** The request had no effect. */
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
  /** `limits.uncommittedBytes` is reached. */
  | { readonly type: "overloaded" }
  /** A command exceeds `limits.entryBytes`. */
  | { readonly type: "too-large" }
  /** The previous membership change is not committed yet. */
  | { readonly type: "change-in-progress" }
  /** The leader has not committed an entry of its own term yet. */
  | { readonly type: "term-not-established" }
  /** The replica to be promoted, or to lead, has not caught up. */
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
  /** In force, whether or not it is committed. */
  readonly configuration?: Configuration;
  /** True while no timer runs. */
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

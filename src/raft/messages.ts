/**
 * What replicas send to each other, and the terms in which they do: identifiers, memberships, log
 * entries, snapshots. Plain data, so that a host can encode and store it as it is.
 *
 * Section numbers (§) in this folder are those of Ongaro's dissertation, "Consensus: Bridging Theory
 * and Practice" (2014).
 */

/**
 * Identifies one replica and its log. An identifier is never reused: a replica that lost its log
 * must come back under a new one, because it no longer knows how it voted.
 */
export type ReplicaId = string;

/** Election terms. `0` is before the first election. */
export type Term = number;

/** Position in the log. The first entry has index `1`. */
export type LogIndex = number;

/** A duration or an instant in milliseconds, on the host's clock. */
export type Millis = number;

/** Numbers the rounds of messages by which a leader confirms that it still leads its term (§6.4). */
export type Round = number;

/** Identifies an entry: no two different entries have the same term and index. */
export interface LogPosition {
  readonly term: Term;
  readonly index: LogIndex;
}

/** The two lists are disjoint, and `voters` is not empty. */
export interface Membership {
  readonly voters: readonly ReplicaId[];
  /** Learners receive the log but have no vote. */
  readonly learners: readonly ReplicaId[];
}

export interface StableConfiguration extends Membership {
  readonly type: "stable";
}

/**
 * Joint consensus (§4.3): elections and commits need a majority of `from`'s voters and a majority of
 * `to`'s. The leader that commits this configuration appends the stable one with `to`'s members.
 */
interface JointConfiguration {
  readonly type: "joint";
  readonly from: Membership;
  readonly to: Membership;
}

export type Configuration = StableConfiguration | JointConfiguration;

interface EntryHeader extends LogPosition {
  /**
   * The leader's clock when it appended the entry, never less than the time of the entry before. It
   * gives state machines a time that is the same on every replica.
   */
  readonly time: Millis;
}

/** An application command. The core never looks inside it; it asks only for its size. */
interface CommandEntry<Command> extends EntryHeader {
  readonly type: "command";
  readonly command: Command;
}

/** A membership change. Takes effect on each replica when it is appended there (§4.1). */
interface ConfigurationEntry extends EntryHeader {
  readonly type: "configuration";
  readonly configuration: Configuration;
}

/**
 * The no-op entry with which a leader begins its term. Committing it commits all entries before it;
 * entries of earlier terms are never committed by counting copies (§3.6.2). A leader also appends
 * one to find out which replicas can store entries now.
 */
interface BarrierEntry extends EntryHeader {
  readonly type: "barrier";
  /** Who leads the term. Only the first entry of a term has it, and not in older releases. */
  readonly leader?: ReplicaId;
}

/** Immutable: messages, batches and the log share the same object, so a host can cache its encoding. */
export type Entry<Command> = CommandEntry<Command> | ConfigurationEntry | BarrierEntry;

/** Describes an image of the state machine. The image itself is made, sent and checked by the hosts. */
export interface SnapshotDescriptor {
  /** The last entry that the image includes. */
  readonly last: LogPosition & { readonly time: Millis };
  /** The configuration in force at that entry, which may be older than the current one. */
  readonly configuration: Configuration;
  /** The host's own name for the image. */
  readonly handle: string;
}

/**
 * Messages are one-way: a response is a message of its own, and the core does not depend on how it
 * travels. Any message may be lost, repeated, delayed or reordered; none may be altered. `term` is the
 * sender's term; a receiver in an older term adopts it.
 */
interface Envelope {
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  readonly term: Term;
}

/** Asks whether the receiver would vote for the sender in `term`, which has not begun (§9.6). */
export interface PreVoteRequest extends Envelope {
  readonly type: "pre-vote-request";
  readonly lastLog: LogPosition;
}

/** If granted, `term` is the one asked about; if refused, it is the responder's own. */
export interface PreVoteResponse extends Envelope {
  readonly type: "pre-vote-response";
  readonly granted: boolean;
}

export interface VoteRequest extends Envelope {
  readonly type: "vote-request";
  readonly lastLog: LogPosition;
  /** Set if the leader itself asked for this election: voters then ignore leader stickiness. */
  readonly transfer: boolean;
}

export interface VoteResponse extends Envelope {
  readonly type: "vote-response";
  readonly granted: boolean;
}

/** Entries that follow `previous` directly. Without entries it asks whether the logs match at `previous`. */
export interface AppendRequest<Command> extends Envelope {
  readonly type: "append-request";
  readonly previous: LogPosition;
  readonly entries: readonly Entry<Command>[];
  readonly commit: LogIndex;
  readonly round: Round;
}

export interface AppendResponse extends Envelope {
  readonly type: "append-response";
  readonly outcome: AppendOutcome;
  /** The request's round; after a snapshot the newest round that the follower has received. */
  readonly round: Round;
}

export type AppendOutcome =
  /** The follower's log matches the leader's up to and including `through`, durably. */
  | { readonly type: "matched"; readonly through: LogIndex }
  /**
   * The follower has no entry equal to `previous`, whose index is `at`. `hint` is the last position in
   * the follower's log up to `at` whose term is not newer than that of `previous`: the logs cannot
   * match after it. With it the leader skips whole terms instead of one entry per round trip.
   */
  | { readonly type: "conflict"; readonly at: LogIndex; readonly hint: LogPosition };

/** `commit` never exceeds what the follower is known to hold. */
export interface Heartbeat extends Envelope {
  readonly type: "heartbeat";
  readonly commit: LogIndex;
  readonly round: Round;
  /** The leader proposes to stop all timers until the next request. */
  readonly quiesce: boolean;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: "heartbeat-response";
  readonly round: Round;
  /** The follower has stopped its timers: it holds the same log, and all of it is committed. */
  readonly quiesced: boolean;
}

/**
 * Offers a snapshot to a follower that needs entries which the leader no longer has. The sending host
 * transfers the image; the receiving host passes this message to its core once it holds the image
 * durably. An offer of an older term is accepted too, because an image holds only committed entries.
 * Answered by `append-response`.
 */
export interface SnapshotOffer extends Envelope {
  readonly type: "snapshot-offer";
  readonly snapshot: SnapshotDescriptor;
  readonly round: Round;
}

/** Sent by a leader to its successor, which campaigns at once (§3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: "timeout-now";
  /** The leader's last entry. The successor ignores the message unless it holds this entry durably. */
  readonly expected: LogPosition;
}

export type Message<Command> =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendRequest<Command>
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | SnapshotOffer
  | TimeoutNow;

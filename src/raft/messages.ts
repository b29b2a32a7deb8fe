/**
 * The messages that replicas exchange, and the types that they contain: IDs, configurations, log entries and
 * snapshot descriptors. They are all plain data, so the host can serialize and store them directly.
 *
 * Section numbers (§) in this directory refer to Ongaro's dissertation, "Consensus: Bridging Theory and
 * Practice" (2014).
 */

/**
 * Identifies one replica and its log. An identifier is never reused: a replica that lost its log
 * must come back under a new one, because it no longer knows how it voted.
 */
export type ReplicaId = string;

/** An election term. The term is `0` before the first election. */
export type Term = number;

/** Position in the log. The first entry has index `1`. */
export type LogIndex = number;

/** A duration or an instant in milliseconds, on the host's clock. */
export type Millis = number;

/**
 * The sequence number of a round of messages in which the leader confirms that it is still the leader (§6.4).
 */
export type Round = number;

/** Identifies an entry: no two different entries have the same term and index. */
export interface LogPosition {
  readonly term: Term;
  readonly index: LogIndex;
}

/** The members of a group. The two lists are disjoint, and `voters` is never empty. */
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

/** An application command. The core treats it as opaque, and only needs its size. */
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
 * The no-op entry that a leader appends at the start of its term. Committing it also commits all earlier
 * entries, which a leader may not commit just because a quorum has stored them (§3.6.2). A leader also
 * appends a barrier to test which replicas can currently store entries.
 */
interface BarrierEntry extends EntryHeader {
  readonly type: "barrier";
  /** The term's leader. Set only on the first entry of a term, and omitted by older releases. */
  readonly leader?: ReplicaId;
}

/**
 * A log entry. Entries are immutable, and messages, batches and the log all share the same object, so the
 * host can cache its encoding.
 */
export type Entry<Command> = CommandEntry<Command> | ConfigurationEntry | BarrierEntry;

/**
 * A snapshot's metadata. The host is responsible for creating, transferring and verifying the data itself.
 */
export interface SnapshotDescriptor {
  /** The last entry that the snapshot includes. */
  readonly last: LogPosition & { readonly time: Millis };
  /** The configuration in force at that entry, which may be older than the current one. */
  readonly configuration: Configuration;
  /** An opaque identifier that the host chooses for the snapshot. */
  readonly handle: string;
}

/**
 * The fields common to all messages. Messages are one-way: a response is a separate message, and the core
 * doesn't care how it is delivered. Any message may be lost, duplicated, delayed or reordered, but never
 * altered. `term` is the sender's term, which the receiver adopts if its own is older.
 */
interface Envelope {
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  readonly term: Term;
}

/** Asks whether the receiver would vote for the sender if it started an election in `term` (§9.6). */
export interface PreVoteRequest extends Envelope {
  readonly type: "pre-vote-request";
  readonly lastLog: LogPosition;
}

/**
 * The response to a pre-vote request. `term` is the requested term if the pre-vote is granted, and the
 * responder's own term otherwise.
 */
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

/**
 * Replicates the entries that immediately follow `previous`. An empty request just checks whether the logs
 * match at `previous`.
 */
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
  /**
   * The round of the request. In response to a snapshot, this is the latest round that the follower has seen.
   */
  readonly round: Round;
}

export type AppendOutcome =
  /** The follower's log matches the leader's up to and including `through`, durably. */
  | { readonly type: "matched"; readonly through: LogIndex }
  /**
   * The follower's log doesn't contain `previous`, whose index is `at`. `hint` is the last position at which
   * the logs could still match: the follower's last entry up to `at` whose term is no newer than that of
   * `previous`. It lets the leader skip entire terms instead of one entry per round trip.
   */
  | { readonly type: "conflict"; readonly at: LogIndex; readonly hint: LogPosition };

/**
 * The leader's periodic message to a follower. `commit` is capped at the last index that the follower is
 * known to have.
 */
export interface Heartbeat extends Envelope {
  readonly type: "heartbeat";
  readonly commit: LogIndex;
  readonly round: Round;
  /** Whether the leader is proposing to go idle, which stops all timers until the next request. */
  readonly quiesce: boolean;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: "heartbeat-response";
  readonly round: Round;
  /**
   * Whether the follower has gone idle, which it does only if its log matches the leader's and is fully
   * committed.
   */
  readonly quiesced: boolean;
}

/**
 * Offers a snapshot to a follower that needs entries which the leader has compacted. The hosts transfer the
 * data, and the receiving host passes this message to its core once the data is durable. Offers from older
 * terms are accepted too, because a snapshot contains only committed entries. The follower replies with
 * `append-response`.
 */
export interface SnapshotOffer extends Envelope {
  readonly type: "snapshot-offer";
  readonly snapshot: SnapshotDescriptor;
  readonly round: Round;
}

/** Tells the leader's chosen successor to campaign immediately (§3.10). */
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

/**
 * A replica's state and its transitions, covering the term, vote, role, log, configuration and timers. The
 * logic that triggers the transitions is in `elections.ts`, `follower.ts`, `membership-changes.ts` and
 * `node.ts`. Leader-only state is in `leader.ts`.
 */
import type { ConfigurationHistory } from "./configuration-history.ts";
import { Leadership } from "./leader.ts";
import type { RaftLog } from "./log.ts";
import type {
  Configuration,
  Entry,
  LogIndex,
  Message,
  Millis,
  ReplicaId,
  Round,
  SnapshotDescriptor,
  Term,
} from "./messages.ts";
import { Outbox } from "./outbox.ts";
import { isVoter, votersOf } from "./quorum.ts";
import type { HardState, RaftOptions, Refusal } from "./raft.ts";
import { restore } from "./restore.ts";

export interface Candidacy {
  readonly type: "pre-candidate" | "candidate";
  readonly votes: Map<ReplicaId, boolean>;
}

/**
 * A replica's role. Learners count as followers here, because it is the configuration that determines who
 * votes.
 */
export type Role<Command> =
  | { readonly type: "follower" }
  | Candidacy
  | { readonly type: "leader"; readonly leadership: Leadership<Command> };

const BEFORE_ALL_ROUNDS = -1;
const DOUBLINGS_MAX = 3;

export class ReplicaState<Command> {
  readonly options: RaftOptions<Command>;
  readonly id: ReplicaId;
  readonly log: RaftLog<Command>;
  readonly outbox: Outbox<Command>;
  readonly configurations: ConfigurationHistory;
  /** The newest durable snapshot. */
  snapshot: SnapshotDescriptor | undefined;

  now: Millis;
  /** The host's timestamp for new entries. */
  #time: Millis = 0;
  /** When the election timeout expires. Undefined if the replica is a non-voter, the leader or idle. */
  electionDueAt: Millis | undefined;
  /** The extra time that the host has added to all timeouts. */
  slack: Millis = 0;
  /** When this replica last voted for itself. */
  #votedAt: Millis = 0;
  /**
   * The number of terms since we last knew a leader, used for election backoff. Pre-votes don't count, so a
   * partitioned replica doesn't back off.
   */
  #leaderlessTerms = 0;
  /** The time until which this replica ignores elections, for leader stickiness (§4.2.3). */
  #stickyUntil: Millis = Number.NEGATIVE_INFINITY;

  term: Term;
  vote: ReplicaId | undefined;
  /** The leader as far as this replica knows. */
  leader: ReplicaId | undefined;
  role: Role<Command> = { type: "follower" };
  /** The newest round received from the leader in this term. */
  roundSeen: Round = 0;

  /** The newest round received before the replica became quiescent; `undefined` while it is awake. */
  #quiescedRound: Round | undefined;
  /** Whether to campaign immediately after waking, instead of waiting to hear from a leader. */
  #campaignsOnWake: boolean;
  /** The term that this replica led before it was restarted. */
  readonly #ledTerm: Term | undefined;

  constructor(options: RaftOptions<Command>) {
    const { log, configurations } = restore(options);
    const { hardState, snapshot } = options.restored;
    this.options = options;
    this.id = options.id;
    this.log = log;
    this.configurations = configurations;
    this.snapshot = snapshot;
    this.now = options.now;
    this.term = hardState.term;
    this.vote = hardState.vote;
    // A restarted leader must be reelected, so don't restore ourselves as the leader.
    this.leader = hardState.leader === options.id ? undefined : hardState.leader;
    this.outbox = new Outbox(this.hardState);

    const { startQuiesced } = options;
    const isAlone = this.otherVoters.length === 0;
    // If we led an idle group before restarting, the others are still waiting for us, so campaign as soon as
    // we wake.
    const hasLed = hardState.leader === options.id && hardState.vote === options.id;
    this.#ledTerm = hasLed ? hardState.term : undefined;
    this.#campaignsOnWake = this.isVoter && (isAlone || (startQuiesced && hasLed));
    this.#quiescedRound = BEFORE_ALL_ROUNDS;
    if (!startQuiesced) this.wake();
  }

  get hardState(): HardState {
    const { term, vote, log, leader } = this;
    return { term, vote, commit: log.commit, leader };
  }

  /**
   * Whether this replica can skip the pre-vote, because it led the current term before restarting. Its
   * election can't depose anyone: it only increments the term by one, and any newer leader is already in that
   * term or a later one.
   */
  get canSkipPreVote(): boolean {
    return this.term === this.#ledTerm;
  }

  get notLeader(): Refusal {
    return { type: "not-leader", ...(this.leader !== undefined && { leader: this.leader }) };
  }

  /** The configuration in effect, which may not be committed yet. */
  get configuration(): Configuration | undefined {
    return this.configurations.current;
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.id);
  }

  get otherVoters(): readonly ReplicaId[] {
    const { configuration } = this;
    return configuration === undefined ? [] : votersOf(configuration).filter((voter) => voter !== this.id);
  }

  // Time

  /** Updates the clock. If the host's clock goes backward, ours stands still until it has caught up. */
  setClock(now: Millis, time: Millis): void {
    this.now = Math.max(this.now, now);
    this.#time = time;
  }

  /**
   * The timestamp for the next entry that this replica appends. It is never earlier than the previous
   * entry's.
   */
  get entryTime(): Millis {
    return Math.max(Math.floor(this.#time), this.log.lastTime);
  }

  /**
   * Restarts the election timer with a new random timeout, so that replicas don't keep splitting the vote
   * (§3.4).
   */
  resetElectionTimer(): void {
    const [min, max] = this.options.timing.electionTimeout;
    // Round down, because some hosts' timers have only millisecond resolution.
    const timeout = min + Math.floor(this.options.random() * (max - min));
    const backoff = 2 ** Math.min(Math.max(0, this.#leaderlessTerms - 1), DOUBLINGS_MAX);
    this.electionDueAt = this.isVoter && !this.quiesced ? this.now + timeout * backoff : undefined;
  }

  /**
   * When to start the next election. A candidate's timer is paused until its own vote is durable, because its
   * vote requests aren't sent until then.
   */
  get campaignAt(): Millis | undefined {
    const { role, electionDueAt } = this;
    if (electionDueAt === undefined || (role.type === "candidate" && !role.votes.has(this.id)))
      return undefined;
    return electionDueAt + this.slack;
  }

  ownVoteIsDurable({ votes }: Candidacy): void {
    if (this.electionDueAt !== undefined && !votes.has(this.id))
      this.electionDueAt += this.now - this.#votedAt;
  }

  /**
   * Whether we know of a live leader other than `candidate`. If the leader itself is campaigning, it must
   * have stepped down.
   */
  hasActiveLeaderOtherThan(candidate: ReplicaId): boolean {
    if (this.role.type === "leader") return true;
    return (
      this.leader !== undefined && this.leader !== candidate && this.now < this.#stickyUntil + this.slack
    );
  }

  // Roles

  /**
   * Processes a message that only a leader would send, adopting its term if that is newer. Returns true if we
   * accept the sender as the current leader.
   */
  acceptLeader(from: ReplicaId, term: Term, round: Round = 0): boolean {
    if (term < this.term) return false;
    const isCandidate = this.role.type === "pre-candidate" || this.role.type === "candidate";
    if (term > this.term || isCandidate) this.becomeFollower(term, from);
    // Each term has at most one leader, so drop any message that claims to come from a second one.
    if (this.role.type === "leader" || (this.leader ?? from) !== from) return false;
    this.leader = from;
    this.#leaderlessTerms = 0;
    this.roundSeen = Math.max(this.roundSeen, round);
    this.#stickyUntil = this.now + this.options.timing.leaderStickiness;
    this.resetElectionTimer();
    return true;
  }

  /**
   * Becomes a follower in `term`. Only a former leader restarts its election timer, because a newer term
   * doesn't imply that anyone has won it.
   */
  becomeFollower(term: Term, leader: ReplicaId | undefined): void {
    const { role } = this;
    this.leader = leader;
    if (term > this.term) {
      this.#enterTerm(term);
      this.vote = undefined;
    }
    this.role = { type: "follower" };
    if (role.type !== "leader") return;
    const refusal = this.notLeader;
    this.outbox.answerReads(role.leadership.reads.clear().map((id) => ({ type: "aborted", id, refusal })));
    this.resetElectionTimer();
  }

  /**
   * Delays our own campaign after granting `candidate` a pre-vote, to avoid a split vote (§9.3). If we are
   * both already pre-candidates, the one with the higher ID withdraws.
   */
  yieldTo(candidate: ReplicaId): void {
    if (this.role.type === "pre-candidate" && candidate < this.id) this.role = { type: "follower" };
    if (this.role.type !== "follower" || this.electionDueAt === undefined) return;
    this.electionDueAt = Math.max(this.electionDueAt, this.now + this.options.timing.heartbeatInterval);
  }

  becomePreCandidate(): Candidacy {
    const candidacy: Candidacy = { type: "pre-candidate", votes: new Map() };
    this.role = candidacy;
    // Forget the leader, or two candidates would reject each other's pre-votes in favor of the same dead
    // leader.
    this.leader = undefined;
    this.resetElectionTimer();
    return candidacy;
  }

  becomeCandidate(): void {
    this.#votedAt = this.now;
    this.leader = undefined;
    this.#enterTerm(this.term + 1);
    this.vote = this.id;
    this.role = { type: "candidate", votes: new Map() };
    this.resetElectionTimer();
  }

  becomeLeader(): void {
    const { id, term, log, configurations, now } = this;
    const { timing, limits, mayLag = () => false, isCongested = () => false } = this.options;
    const snapshot = () => this.snapshot;
    const peerTimeout = () => timing.leaderStickiness + this.slack;
    const context = {
      id,
      term,
      log,
      configurations,
      snapshot,
      timing,
      peerTimeout,
      limits,
      mayLag,
      isCongested,
    };
    this.#leaderlessTerms = 0;
    this.role = { type: "leader", leadership: new Leadership<Command>(context, now) };
    this.leader = id;
    this.electionDueAt = undefined;
    this.append([{ type: "barrier", term, index: log.last.index + 1, time: this.entryTime, leader: id }]);
  }

  #enterTerm(term: Term): void {
    this.term = term;
    this.roundSeen = 0;
    this.#leaderlessTerms += 1;
  }

  // Log

  /** Appends entries that this replica has created as leader. */
  append(entries: readonly Entry<Command>[]): void {
    this.log.append(entries);
    if (this.role.type === "leader") this.role.leadership.active(this.now);
  }

  /** Appends a configuration entry as leader. It takes effect immediately (§4.1). */
  appendConfiguration(configuration: Configuration): void {
    const { term, log, entryTime: time } = this;
    const index = log.last.index + 1;
    this.append([{ type: "configuration", term, index, time, configuration }]);
    this.configurations.append(index, configuration);
    if (this.role.type === "leader") this.role.leadership.configurationChanged(this.now);
  }

  /**
   * Updates the configuration history after appending the leader's entries. `truncated` is true if they
   * overwrote existing ones.
   */
  updateConfiguration(added: readonly Entry<Command>[], truncated: boolean): void {
    const [first] = added;
    if (first === undefined) return;
    let changed = truncated && this.configurations.truncateFrom(first.index);
    for (const entry of added) {
      if (entry.type !== "configuration") continue;
      this.configurations.append(entry.index, entry.configuration);
      changed = true;
    }
    if (changed) this.resetElectionTimer();
  }

  commitTo(index: LogIndex): void {
    if (this.log.commitTo(index) && this.role.type === "leader") this.role.leadership.committed(index);
  }

  /**
   * Replaces the log and state machine with a snapshot, and abandons any campaign that was based on the old
   * log.
   */
  installSnapshot(snapshot: SnapshotDescriptor): void {
    if (this.role.type !== "follower") this.becomeFollower(this.term, undefined);
    this.log.install(snapshot.last);
    this.configurations.reset(snapshot.last.index, snapshot.configuration);
    this.snapshot = snapshot;
    this.outbox.install(snapshot);
    if (this.isVoter !== (this.electionDueAt !== undefined)) this.resetElectionTimer();
  }

  // Quiescence: a group with no requests stops its timers and heartbeats until the next event. The leader
  // proposes this in a round of heartbeats, and goes idle once all reachable followers have agreed. It
  // remains the leader. This isn't part of Raft, but CockroachDB and TiKV do the same.

  get quiesced(): boolean {
    return this.#quiescedRound !== undefined;
  }

  quiesce(): void {
    this.#quiescedRound = this.roundSeen;
    this.#campaignsOnWake = false;
    this.electionDueAt = undefined;
  }

  wake(): void {
    if (!this.quiesced) return;
    this.#quiescedRound = undefined;
    if (this.role.type === "leader") {
      this.role.leadership.wake(this.now);
      return;
    }
    this.resetElectionTimer();
    if (this.#campaignsOnWake) this.electionDueAt = this.now;
  }

  /**
   * Whether a message should wake this replica. Delayed or duplicate messages from before it went idle must
   * not, or the group could never stay idle on a network that duplicates messages.
   */
  isWokenBy(message: Message<Command>): boolean {
    const isNewTerm = message.term > this.term;
    switch (message.type) {
      case "append-request":
      case "heartbeat": {
        const isNewRound = message.round > (this.#quiescedRound ?? BEFORE_ALL_ROUNDS);
        return isNewTerm || (message.term === this.term && isNewRound);
      }
      case "pre-vote-response":
      case "vote-response":
      case "append-response":
      case "heartbeat-response":
        return isNewTerm;
      default:
        return true;
    }
  }
}

/**
 * The state of one replica, and the steps by which it changes: term, vote and role; log, commit index and
 * configuration; clock, election timer and quiescence. When they happen is decided in `elections.ts`,
 * `follower.ts`, `membership-changes.ts` and `node.ts`. State that only a leader has is in `leader.ts`.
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

/** Learners are followers: whether a replica votes is in the configuration. */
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
  /** What the host wants entries to be stamped with. */
  #time: Millis = 0;
  /** `undefined` while the replica does not vote, leads, or is quiescent. */
  electionDueAt: Millis | undefined;
  /** By how much the host has extended all timeouts. */
  slack: Millis = 0;
  /** When this replica last voted for itself. */
  #votedAt: Millis = 0;
  /** Terms entered since a leader was known. Pre-votes do not count, so a replica that is cut off stays quick. */
  #leaderlessTerms = 0;
  /** Leader stickiness: until then this replica ignores elections (§4.2.3). */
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
  /** Whether to campaign at once after quiescence instead of waiting for a leader. */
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
    // This replica may have led, but does not lead now.
    this.leader = hardState.leader === options.id ? undefined : hardState.leader;
    this.outbox = new Outbox(this.hardState);

    const { startQuiesced } = options;
    const isAlone = this.otherVoters.length === 0;
    // The other replicas of a quiescent group wait for the leader, which is now restarting.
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
   * Whether this replica needs no pre-votes, because its election cannot disturb a leader: it led the current term itself, so any
   * other leader since then is in a later term, and the election begins only the next one.
   */
  get mayBeginTerm(): boolean {
    return this.term === this.#ledTerm;
  }

  get notLeader(): Refusal {
    return { type: "not-leader", ...(this.leader !== undefined && { leader: this.leader }) };
  }

  /** In force, whether or not it is committed. */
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

  /** A clock that was set back stands still until it has caught up. */
  setClock(now: Millis, time: Millis): void {
    this.now = Math.max(this.now, now);
    this.#time = time;
  }

  /** The time of the next entry that this replica appends as leader; never less than that of the last one. */
  get entryTime(): Millis {
    return Math.max(Math.floor(this.#time), this.log.lastTime);
  }

  /** Draws a new timeout each time, so that replicas do not time out together again and again (§3.4). */
  resetElectionTimer(): void {
    const [min, max] = this.options.timing.electionTimeout;
    // Whole milliseconds: some hosts cannot wake up between two of them.
    const timeout = min + Math.floor(this.options.random() * (max - min));
    const backoff = 2 ** Math.min(Math.max(0, this.#leaderlessTerms - 1), DOUBLINGS_MAX);
    this.electionDueAt = this.isVoter && !this.quiesced ? this.now + timeout * backoff : undefined;
  }

  /** When to campaign. A candidate whose vote is not durable has asked nobody yet, so its timer stands still. */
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

  /** Whether `candidate` would disturb a leader that is known to be alive. A leader that campaigns leads no longer. */
  hasActiveLeaderBeside(candidate: ReplicaId): boolean {
    if (this.role.type === "leader") return true;
    return (
      this.leader !== undefined && this.leader !== candidate && this.now < this.#stickyUntil + this.slack
    );
  }

  // Roles

  /**
   * Handles the sender of a message that only a leader sends. Adopts a newer term, and returns true if the sender leads the
   * current term as far as this replica can know.
   */
  acceptLeader(from: ReplicaId, term: Term, round: Round = 0): boolean {
    if (term < this.term) return false;
    const isCandidate = this.role.type === "pre-candidate" || this.role.type === "candidate";
    if (term > this.term || isCandidate) this.becomeFollower(term, from);
    // A term has one leader. A message from a second one cannot be true.
    if (this.role.type === "leader" || (this.leader ?? from) !== from) return false;
    this.leader = from;
    this.#leaderlessTerms = 0;
    this.roundSeen = Math.max(this.roundSeen, round);
    this.#stickyUntil = this.now + this.options.timing.leaderStickiness;
    this.resetElectionTimer();
    return true;
  }

  /** Does not reset the election timer of a follower: a newer term does not mean that there is a leader. */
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
   * Lets `candidate` be elected. If both went on, each would vote for itself and neither would win (§9.3). Of two that campaign
   * already, the one with the lower id does.
   */
  yieldTo(candidate: ReplicaId): void {
    if (this.role.type === "pre-candidate" && candidate < this.id) this.role = { type: "follower" };
    if (this.role.type !== "follower" || this.electionDueAt === undefined) return;
    this.electionDueAt = Math.max(this.electionDueAt, this.now + this.options.timing.heartbeatInterval);
  }

  becomePreCandidate(): Candidacy {
    const candidacy: Candidacy = { type: "pre-candidate", votes: new Map() };
    this.role = candidacy;
    // Otherwise two candidates would refuse each other's pre-votes because of the same dead leader.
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

  /** Appends a leader's own entries. */
  append(entries: readonly Entry<Command>[]): void {
    this.log.append(entries);
    if (this.role.type === "leader") this.role.leadership.active(this.now);
  }

  /** Appends a leader's own membership change, which is in force at once (§4.1). */
  appendConfiguration(configuration: Configuration): void {
    const { term, log, entryTime: time } = this;
    const index = log.last.index + 1;
    this.append([{ type: "configuration", term, index, time, configuration }]);
    this.configurations.append(index, configuration);
    if (this.role.type === "leader") this.role.leadership.configurationChanged(this.now);
  }

  /** `added` entries of a leader were appended to the log; `truncated` if they replaced others. */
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

  /** Replaces log and state machine, and ends a candidacy that depended on the old log. */
  installSnapshot(snapshot: SnapshotDescriptor): void {
    if (this.role.type !== "follower") this.becomeFollower(this.term, undefined);
    this.log.install(snapshot.last);
    this.configurations.reset(snapshot.last.index, snapshot.configuration);
    this.snapshot = snapshot;
    this.outbox.install(snapshot);
    if (this.isVoter !== (this.electionDueAt !== undefined)) this.resetElectionTimer();
  }

  // Quiescence: a group without requests stops its timers and heartbeats until the next event. The leader
  // proposes it in a round of heartbeats, and stops when all reachable followers have agreed. It remains the
  // leader. Not part of Raft; CockroachDB and TiKV do the same.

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
   * Whether a message ends quiescence. One that was sent before and arrives late or twice must not, or a
   * group on a network that repeats messages would never become quiescent.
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

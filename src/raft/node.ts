/** Implements the `Raft` interface by dispatching each input to the module that handles it. */
import {
  campaign,
  countVote,
  onPreVoteRequest,
  onPreVoteResponse,
  onTimeoutNow,
  onVoteRequest,
  onVoteResponse,
  transferLeadership,
} from "./elections.ts";
import { onAppendRequest, onHeartbeat, onSnapshotOffer } from "./follower.ts";
import type { Leadership } from "./leader.ts";
import { completeMembershipChange, proposeMembership } from "./membership-changes.ts";
import type {
  AppendResponse,
  Configuration,
  HeartbeatResponse,
  LogIndex,
  LogPosition,
  Message,
  Millis,
  ReplicaId,
  SnapshotDescriptor,
  Term,
} from "./messages.ts";
import {
  type Advance,
  type Appended,
  type MembershipChange,
  type Progress,
  type Raft,
  type RaftOptions,
  type ReadId,
  type Ready,
  type Refused,
  type Requester,
  refused,
  type Started,
  type Status,
} from "./raft.ts";
import { ReplicaState } from "./replica-state.ts";
import { checkOptions } from "./restore.ts";

/** Creates a Raft node. Throws if an option is out of range or the restored state is inconsistent. */
export function createRaft<Command>(options: RaftOptions<Command>): Raft<Command> {
  checkOptions(options);
  return new Node(options);
}

class Node<Command> implements Raft<Command> {
  readonly #state: ReplicaState<Command>;
  #applied: LogIndex;

  constructor(options: RaftOptions<Command>) {
    this.#state = new ReplicaState(options);
    this.#applied = options.restored.applied;
  }

  tick(now: Millis, time: Millis = now): void {
    const state = this.#state;
    state.setClock(now, time);
    if (state.quiesced) return;
    if (state.role.type === "leader") {
      const { leadership } = state.role;
      if (leadership.transferEndsAt <= state.now) leadership.abortTransfer();
      const stepsDown = state.options.checkQuorum && leadership.hasLostQuorum(state.now);
      if (stepsDown) state.becomeFollower(state.term, undefined);
    } else if ((state.campaignAt ?? Number.POSITIVE_INFINITY) <= state.now) {
      campaign(state);
    }
  }

  get wakeAt(): Millis | undefined {
    const { role, campaignAt, options, now, quiesced } = this.#state;
    if (quiesced) return undefined;
    if (role.type !== "leader") return campaignAt;
    const { heartbeatDueAt, transferEndsAt } = role.leadership;
    if (heartbeatDueAt === undefined) return undefined;
    const quorumLostAt = options.checkQuorum ? role.leadership.quorumLostAt(now) : Number.POSITIVE_INFINITY;
    return Math.min(heartbeatDueAt, quorumLostAt, transferEndsAt);
  }

  get entryTime(): Millis {
    return this.#state.entryTime;
  }

  step(message: Message<Command>): void {
    const state = this.#state;
    if (message.to !== state.id || message.from === state.id) return;
    if (state.isWokenBy(message)) state.wake();
    switch (message.type) {
      case "pre-vote-request":
        onPreVoteRequest(state, message);
        break;
      case "pre-vote-response":
        onPreVoteResponse(state, message);
        break;
      case "vote-request":
        onVoteRequest(state, message);
        break;
      case "vote-response":
        onVoteResponse(state, message);
        break;
      case "append-request":
        onAppendRequest(state, message);
        break;
      case "heartbeat":
        onHeartbeat(state, message);
        break;
      case "append-response":
      case "heartbeat-response":
        this.#onFollowerResponse(message);
        break;
      case "snapshot-offer":
        onSnapshotOffer(state, message);
        // A delayed snapshot offer can advance the commit index even on a leader, which may complete a
        // membership change.
        this.#commitAsLeader();
        break;
      case "timeout-now":
        onTimeoutNow(state, message);
        break;
    }
  }

  #onFollowerResponse(message: AppendResponse | HeartbeatResponse): void {
    const state = this.#state;
    if (message.term > state.term) state.becomeFollower(message.term, undefined);
    if (state.role.type !== "leader" || message.term !== state.term) return;
    const { leadership } = state.role;
    if (message.type === "heartbeat-response") {
      leadership.onHeartbeatResponse(message, state.now);
    } else {
      leadership.onAppendResponse(message, state.now);
      this.#commitAsLeader();
    }
  }

  /** Wakes the node if it is idle, and returns its state. Every request starts with this. */
  #wake(): ReplicaState<Command> {
    this.#state.wake();
    return this.#state;
  }

  propose(...commands: readonly Command[]): Appended | Refused {
    if (commands.length === 0) throw new Error("propose needs at least one command");
    const state = this.#wake();
    if (state.role.type !== "leader") return refused(state.notLeader);
    const { leadership } = state.role;
    const { limits, sizeOf } = state.options;
    const { successor } = leadership;
    if (successor !== undefined) return refused({ type: "transferring", successor });
    const sizes = commands.map(sizeOf);
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    if (sizes.some((size) => size > limits.entryBytes)) return refused({ type: "too-large" });
    if (leadership.hasLostQuorum(state.now)) return refused({ type: "no-quorum" });
    if (!leadership.hasRoomFor(bytes)) return refused({ type: "overloaded" });

    const { term, entryTime: time } = state;
    const first = state.log.last.index + 1;
    state.append(
      commands.map((command, offset) => ({ type: "command", term, index: first + offset, time, command })),
    );
    leadership.proposed(state.log.last.index, bytes);
    return { type: "appended", position: state.log.last };
  }

  readIndex(id: ReadId, requester?: Requester): Started | Refused {
    const { role, now, notLeader } = this.#wake();
    if (role.type !== "leader") return refused(notLeader);
    if (role.leadership.hasLostQuorum(now)) return refused({ type: "no-quorum" });
    role.leadership.active(now);
    role.leadership.read(id, requester);
    return { type: "started" };
  }

  proposeBarrier(): Appended | Refused {
    const state = this.#wake();
    if (state.role.type !== "leader") return refused(state.notLeader);
    // Allow a barrier even if earlier entries are uncommitted, because committing it commits them too.
    const refusal = state.role.leadership.changeRefusal(state.now);
    if (refusal?.type === "transferring" || refusal?.type === "no-quorum") return refused(refusal);
    const { term, entryTime: time, log } = state;
    state.append([{ type: "barrier", term, index: log.last.index + 1, time }]);
    return { type: "appended", position: log.last };
  }

  proposeMembership(changes: readonly MembershipChange[]): Appended | Refused {
    return proposeMembership(this.#wake(), changes);
  }

  transferLeadership(successor: ReplicaId): Started | Refused {
    return transferLeadership(this.#wake(), successor);
  }

  campaign(): void {
    const state = this.#state;
    if (state.role.type === "leader") return;
    state.wake();
    campaign(state);
  }

  reportLeaderGone(term: Term): void {
    const state = this.#state;
    if (state.quiesced || state.role.type !== "follower" || state.leader === undefined || term !== state.term)
      return;
    state.leader = undefined;
    campaign(state);
  }

  stayAwake(): void {
    const { role, now } = this.#wake();
    if (role.type === "leader") role.leadership.active(now);
  }

  extendTimeouts(slack: Millis): void {
    if (!Number.isFinite(slack) || slack < 0) throw new Error(`timeouts cannot be extended by ${slack}`);
    this.#state.slack = slack;
  }

  reportUnreachable(peer: ReplicaId): void {
    const { role } = this.#state;
    if (role.type === "leader") role.leadership.onUnreachable(peer);
  }

  reportSnapshot(peer: ReplicaId, result: "delivered" | "failed"): void {
    const { role, now } = this.#state;
    if (role.type === "leader") role.leadership.snapshotReported(peer, result, now);
  }

  describeSnapshot(at: LogIndex, handle: string): SnapshotDescriptor {
    const { id, log, snapshot, configurations } = this.#state;
    const oldest = snapshot?.last.index ?? 0;
    const term = log.termAt(at);
    const configuration = configurations.at(at);
    if (at < oldest || at > log.delivered || term === undefined || configuration === undefined) {
      throw new Error(
        `${id} cannot describe a snapshot at ${at}: its newest is at ${oldest}, entries were handed out up to ${log.delivered}`,
      );
    }
    const time = at === oldest ? (snapshot?.last.time ?? 0) : log.timeAt(at);
    return { last: { term, index: at, time }, configuration, handle };
  }

  snapshotTaken(snapshot: SnapshotDescriptor): void {
    const state = this.#state;
    const { id, log } = state;
    const { term, index } = snapshot.last;
    if (index <= (state.snapshot?.last.index ?? 0)) return;
    const known = log.termAt(index);
    if (index > log.delivered || (known !== undefined && known !== term)) {
      throw new Error(
        `${id} cannot have a snapshot at ${index} of term ${term}: that entry is of term ${known}, entries were handed out up to ${log.delivered}`,
      );
    }
    state.snapshot = snapshot;
    state.configurations.forgetBefore(index);
  }

  takeReady(): Ready<Command> | undefined {
    const state = this.#state;
    const { log, outbox } = state;
    if (state.role.type === "leader" && !state.quiesced) {
      const { leadership } = state.role;
      if (leadership.mayQuiesce(state.now)) state.quiesce();
      else leadership.sendMessages(state.now, (message) => outbox.sendNow(message));
      outbox.answerReads(leadership.grantReads());
    }
    return outbox.take(log, state.hardState, state.options.limits.committedBytes);
  }

  advance({ persisted, applied }: Advance): void {
    if (persisted !== undefined) this.#persisted(persisted);
    if (applied === undefined || applied <= this.#applied) return;
    const { delivered } = this.#state.log;
    if (applied > delivered) {
      throw new Error(`index ${applied} cannot be applied: entries were handed out up to ${delivered}`);
    }
    this.#applied = applied;
  }

  #persisted(sequence: number): void {
    const state = this.#state;
    const durable = state.outbox.persisted(sequence);
    state.log.written(sequence);
    this.#applied = Math.max(this.#applied, state.log.installed);
    this.#commitAsLeader();
    const hasVoted = durable?.term === state.term && durable.vote === state.id;
    if (state.role.type !== "candidate" || !hasVoted) return;
    state.ownVoteIsDurable(state.role);
    countVote(state, state.role, state.id, true);
  }

  #commitAsLeader(): void {
    const state = this.#state;
    if (state.role.type !== "leader") return;
    state.commitTo(state.role.leadership.committable);
    completeMembershipChange(state);
  }

  get status(): Status {
    const { role, isVoter } = this.#state;
    if (role.type === "leader") return new LeaderView(this.#state, this.#applied, role.leadership);
    if (role.type === "follower")
      return new FollowerView(this.#state, this.#applied, isVoter ? "follower" : "learner");
    return new CandidateView(this.#state, this.#applied, role.type, new Map(role.votes));
  }
}

type ViewedState = Pick<
  ReplicaState<unknown>,
  "id" | "term" | "vote" | "leader" | "configuration" | "quiesced"
> & { readonly log: Pick<ReplicaState<unknown>["log"], "last" | "commit"> };

/**
 * The base of the `Status` objects. They are classes for speed: the host reads the status several times per
 * message, and an object literal with optional fields would be 40 times slower to build.
 */
class StatusView {
  readonly id: ReplicaId;
  readonly term: Term;
  declare readonly vote?: ReplicaId;
  declare readonly leader?: ReplicaId;
  readonly lastLog: LogPosition;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  declare readonly configuration?: Configuration;
  readonly quiesced: boolean;

  constructor(state: ViewedState, applied: LogIndex) {
    const { id, term, vote, leader, log, configuration, quiesced } = state;
    this.id = id;
    this.term = term;
    if (vote !== undefined) this.vote = vote;
    if (leader !== undefined) this.leader = leader;
    this.lastLog = log.last;
    this.commit = log.commit;
    this.applied = applied;
    if (configuration !== undefined) this.configuration = configuration;
    this.quiesced = quiesced;
  }
}

class FollowerView extends StatusView {
  readonly role: "follower" | "learner";

  constructor(state: ViewedState, applied: LogIndex, role: "follower" | "learner") {
    super(state, applied);
    this.role = role;
  }
}

class CandidateView extends StatusView {
  readonly role: "pre-candidate" | "candidate";
  readonly votes: ReadonlyMap<ReplicaId, boolean>;

  constructor(
    state: ViewedState,
    applied: LogIndex,
    role: "pre-candidate" | "candidate",
    votes: ReadonlyMap<ReplicaId, boolean>,
  ) {
    super(state, applied);
    this.role = role;
    this.votes = votes;
  }
}

class LeaderView extends StatusView {
  readonly role = "leader";
  declare readonly successor?: ReplicaId;
  readonly #leadership: Pick<Leadership<unknown>, "progress" | "successor">;

  constructor(
    state: ViewedState,
    applied: LogIndex,
    leadership: Pick<Leadership<unknown>, "progress" | "successor">,
  ) {
    super(state, applied);
    this.#leadership = leadership;
    if (leadership.successor !== undefined) this.successor = leadership.successor;
  }

  get progress(): ReadonlyMap<ReplicaId, Progress> {
    return this.#leadership.progress;
  }
}

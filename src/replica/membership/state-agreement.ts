/**
 * All replicas apply the same log and must have the same state. A replica whose state differs from the majority's refuses requests
 * and does not campaign. If it leads, it first transfers leadership. Then it replaces its tables by those of another member. Its
 * log is correct, so it still stores entries and votes.
 */

import type { OutcomePoint } from "../../protocol/codec.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Unavailable } from "../../protocol/rpc.ts";
import type { Raft, SnapshotDescriptor, Status } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { Applier } from "../consensus/apply.ts";
import type { Peers } from "../peers/peers.ts";
import type { SnapshotReceiver } from "../snapshot/snapshot-receiver.ts";
import type { Store } from "../storage/store.ts";
import type { Members } from "./members.ts";

/** The pause between attempts to replace the tables. */
const RETRY_MS = 10_000;
/** If no majority agrees on a state, the difference is reported after so long. */
const UNDECIDED_MS = 1_000;

export interface StateAgreementOptions {
  readonly id: string;
  readonly store: Store;
  readonly raft: Raft<Command>;
  readonly applier: Applier;
  readonly members: Members;
  readonly peers: Peers;
  readonly snapshotReceiver: SnapshotReceiver;
  readonly now: () => number;
  readonly log: (text: string) => void;
  /** Transfers leadership to this member. Resolves with whether it leads. */
  readonly transferLeadership: (successor: string) => Promise<boolean>;
  /** This replica refuses requests from now on. */
  readonly stopped: () => void;
  /** {@link StateAgreement.differences} has grown. */
  readonly counted: () => void;
  /** This instance must end. */
  readonly fail: (error: Error) => void;
}

export class StateAgreement {
  /** How many differences this instance has noticed, of its own state or another's. */
  differences = 0;
  readonly #options: StateAgreementOptions;
  /** The members that differ, as last logged. */
  #reported = "";
  #undecidedSince: number | undefined;
  #transferring = false;
  #attempts = 0;
  #nextAttempt = Number.NEGATIVE_INFINITY;

  constructor(options: StateAgreementOptions) {
    this.#options = options;
  }

  /** Why this replica refuses requests. */
  get refusal(): Unavailable | undefined {
    const { differsAt } = this.#options.store;
    if (differsAt === undefined) return undefined;
    const detail = `this replica's state has diverged from the majority's (detected at log entry ${differsAt}); it will serve requests again after copying another replica's state`;
    return { type: "unavailable", code: "state-differs", detail, retry_after_ms: 1_000 };
  }

  /** The leader says that a majority has this digest. */
  compareWithMajority([index, digest]: OutcomePoint): void {
    const own = this.#options.applier.digests.at(index);
    if (own !== undefined && own !== digest) this.#stop(index);
  }

  /** The digest that a member should have, if it differs from the majority and this leader does not. */
  shouldBe(member: string): OutcomePoint | undefined {
    const { raft, members } = this.#options;
    const { states, configuration } = members;
    if (!states.differs(member) || raft.status.role !== "leader") return undefined;
    const verdict = states.verdict(configuration);
    return verdict.type === "others" && verdict.members.includes(member)
      ? states.shouldBe(member)
      : undefined;
  }

  /** Must be called after every event. */
  update({ role }: Status): void {
    const { members, store, now } = this.#options;
    if (role === "leader") this.#checkMembers();
    else {
      members.states.clear();
      if (store.differsAt !== undefined && now() >= this.#nextAttempt) void this.#replaceState();
    }
  }

  #checkMembers(): void {
    const { members, log, applier, now } = this.#options;
    if (members.states.areEqual && this.#reported === "") return;
    const verdict = members.states.verdict(members.configuration);
    if (verdict.type === "own") this.#transferLeadership(verdict.members);
    if (verdict.type === "equal" || verdict.type === "own") {
      this.#reported = "";
      this.#undecidedSince = undefined;
      return;
    }
    if (verdict.type === "undecided") {
      // The others' next answers may decide it.
      this.#undecidedSince ??= now();
      if (now() < this.#undecidedSince + UNDECIDED_MS) return;
    }
    const names = verdict.members.map(nameOf).join(" and ");
    if (names === this.#reported) return;
    this.#reported = names;
    this.differences++;
    this.#options.counted();
    const from = verdict.type === "others" ? "the majority's" : "this leader's, and no majority agrees";
    log(`state: ${names} has a state that differs from ${from}; detected at log entry ${applier.index}`);
  }

  #transferLeadership(majority: readonly string[]): void {
    const { applier, transferLeadership, fail, members } = this.#options;
    if (this.#transferring) return;
    this.#transferring = true;
    this.#stop(applier.index);
    const successor = majority.find((id) => members.reaches(id)) ?? "";
    void transferLeadership(successor).then((done) => {
      this.#transferring = false;
      // Ending this instance gives up the leadership too, because the next one does not campaign.
      if (!done) fail(new Error(`its state differs from the majority's, and ${successor} did not take over`));
    });
  }

  #stop(index: number): void {
    const { store, log, stopped } = this.#options;
    if (store.differsAt !== undefined) return;
    this.differences++;
    this.#options.counted();
    store.markDiffering(index);
    log(
      `state: differs from the majority's, detected at log entry ${index}; this replica won't serve requests until its state is replaced`,
    );
    stopped();
  }

  /** Has another member write a checkpoint, and downloads it. The leader is asked first. */
  async #replaceState(): Promise<void> {
    const { id, raft, members, peers, snapshotReceiver, applier, store, now } = this.#options;
    if (snapshotReceiver.active) return;
    this.#nextAttempt = now() + RETRY_MS;
    const { leader } = raft.status;
    const others = members.ids.filter((member) => member !== id && member !== leader);
    const sources = leader === undefined ? others : [leader, ...others];
    const from = sources[this.#attempts++ % sources.length];
    if (from === undefined) return;
    await peers.checkpoint(from);
    const { index } = applier;
    const snapshot = raft.describeSnapshot(index, store.handle(index));
    // The offer has term 0, because the sender need not lead, and a leader's offer must take priority.
    snapshotReceiver.offered({ type: "snapshot-offer", from, to: id, term: 0, round: 0, snapshot });
  }

  /** Replaces the tables by those of another member, if this replica has applied their last entry as well. */
  install(snapshot: SnapshotDescriptor): boolean {
    const { store, applier, log } = this.#options;
    const { index, term } = snapshot.last;
    if (store.differsAt === undefined) return false;
    if (index > applier.index || store.log.termAt(index) !== term) {
      log(
        `state: the tables at log entry ${index} cannot be used: the log here begins at ${store.log.firstIndex}`,
      );
      return false;
    }
    store.replaceTables(snapshot);
    applier.replay();
    log(`state: replaced with another replica's copy at log entry ${index}; serving requests again`);
    return true;
  }
}

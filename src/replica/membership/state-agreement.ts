/**
 * Repairs a replica whose state has diverged.
 *
 * All replicas apply the same log, so their states should be identical. A replica that differs from the
 * majority stops serving requests and doesn't campaign. If it is the leader, it transfers leadership. It then
 * replaces its tables with a copy of another member's. Its log is still correct, so it keeps storing entries
 * and voting.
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

/** The delay between attempts to replace the tables. */
const RETRY_MS = 10_000;
/** How long to wait for a majority to agree on a state before reporting the divergence anyway. */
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
  /** Transfers leadership to a member, and resolves to whether that succeeded. */
  readonly transferLeadership: (successor: string) => Promise<boolean>;
  /** Called when this replica stops serving requests. */
  readonly stopped: () => void;
  /** Called after {@link StateAgreement.differences} is incremented. */
  readonly counted: () => void;
  /** Terminates this instance. */
  readonly fail: (error: Error) => void;
}

export class StateAgreement {
  /** The number of divergences that this instance has detected, in its own state or a peer's. */
  differences = 0;
  readonly #options: StateAgreementOptions;
  /** The names of the diverged members that we last logged. */
  #reported = "";
  #undecidedSince: number | undefined;
  #transferring = false;
  #attempts = 0;
  #nextAttempt = Number.NEGATIVE_INFINITY;

  constructor(options: StateAgreementOptions) {
    this.#options = options;
  }

  /** The error to return to requests while this replica's state has diverged. */
  get refusal(): Unavailable | undefined {
    const { differsAt } = this.#options.store;
    if (differsAt === undefined) return undefined;
    const detail = `this replica's state has diverged from the majority's (detected at log entry ${differsAt}); it will serve requests again after copying another replica's state`;
    return { type: "unavailable", code: "state-differs", detail, retry_after_ms: 1_000 };
  }

  /**
   * Compares our digest with the majority's, as sent by the leader, and stops serving requests if they
   * differ.
   */
  compareWithMajority([index, digest]: OutcomePoint): void {
    const own = this.#options.applier.digests.at(index);
    if (own !== undefined && own !== digest) this.#stop(index);
  }

  /**
   * Returns the digest that a diverged member should have, if we are the leader and the majority agrees with
   * us.
   */
  shouldBe(member: string): OutcomePoint | undefined {
    const { raft, members } = this.#options;
    const { states, configuration } = members;
    if (!states.differs(member) || raft.status.role !== "leader") return undefined;
    const verdict = states.verdict(configuration);
    return verdict.type === "others" && verdict.members.includes(member)
      ? states.shouldBe(member)
      : undefined;
  }

  /**
   * Checks for diverged members if we are the leader, and otherwise repairs our own state if needed. Call it
   * after every event.
   */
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
      // Wait briefly, because the next responses may show who has the majority.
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
      // If the transfer fails, give up leadership by restarting. The new instance won't campaign.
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

  /**
   * Asks another member to write a checkpoint, and downloads it. We try the leader first, and the others on
   * later attempts.
   */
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
    // Use term 0, because the sender may not be the leader, and a real offer from the leader must take
    // priority.
    snapshotReceiver.offered({ type: "snapshot-offer", from, to: id, term: 0, round: 0, snapshot });
  }

  /**
   * Replaces our diverged tables with a downloaded snapshot, provided that we have already applied the
   * snapshot's last entry. Returns true if the tables were replaced.
   */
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

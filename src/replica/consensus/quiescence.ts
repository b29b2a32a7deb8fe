/**
 * Tracks whether the cluster is idle, and wakes it up.
 *
 * When nothing is queued, leased or waiting, the cluster stops its heartbeats and timers, so it costs nothing
 * to run. A new instance also starts out quiescent. Client requests wake the cluster, except those for
 * health, status or metrics. On waking, the last leader either resumes or campaigns immediately. Any other
 * replica tries to wake that leader first.
 */

import type { Configuration } from "../../config/configuration.ts";
import { type Raft, type Status, votersOf } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { Store } from "../storage/store.ts";
import { IdlePosition } from "./idle-position.ts";
import type { LeadershipState } from "./leadership.ts";
import { Timeouts } from "./timeouts.ts";

/**
 * After an unclean restart, a former leader waits this many heartbeat intervals before campaigning. It may
 * crash again, so we prefer that another replica take over. The others notice its absence after 1.5
 * intervals.
 */
const HEARTBEATS_AFTER_INTERRUPTION = 3;

export interface QuiescenceOptions {
  readonly id: string;
  readonly configuration: Configuration;
  readonly store: Store;
  readonly raft: Raft<Command>;
  readonly peers: {
    wake(peer: string, timeoutMs: number): Promise<boolean | undefined>;
    heardAt(peer: string): number;
  };
  readonly leadership: LeadershipState;
  readonly now: () => number;
  /** Runs `input` as one event in the replica's engine. */
  readonly event: (input: () => void) => void;
  /**
   * Whether this replica is the leader, has applied an entry from its own term, and has a settled log clock.
   */
  readonly leads: () => boolean;
  readonly onQuiesced: () => void;
  readonly onWoken: (quiescedMs: number) => void;
}

export class Quiescence {
  readonly #options: QuiescenceOptions;
  readonly #position: IdlePosition;
  /** When this replica stopped its timers. Undefined while it is awake. */
  #since: number | undefined;
  #waking: Promise<void> | undefined;
  /** The timeouts of requests that are waiting for a leader. */
  readonly #timeouts = new Timeouts();
  #waiting: (() => void)[] = [];
  #closed = false;

  constructor(options: QuiescenceOptions) {
    this.#options = options;
    this.#position = new IdlePosition(options.store);
  }

  /** Whether the timers are stopped. The replica then sends nothing until a request or message wakes it. */
  get quiesced(): boolean {
    return this.#since !== undefined;
  }

  /**
   * A clock that is frozen while the replica is quiescent, used to measure how long peers have been
   * unresponsive.
   */
  get activeTime(): number {
    return this.#since ?? this.#options.now();
  }

  /**
   * When the cluster went idle. Undefined if this replica is awake, or is quiescent only because it restarted
   * while active.
   */
  get idleSince(): number | undefined {
    return this.#position.matches(this.#options.raft.status) ? this.#since : undefined;
  }

  get idle(): boolean {
    return this.idleSince !== undefined;
  }

  /** Whether this replica is quiescent with the given term and last log index. */
  isIdleAt({ term, index }: { readonly term: number; readonly index: number }): boolean {
    const { status } = this.#options.raft;
    return this.quiesced && status.term === term && status.lastLog.index === index;
  }

  /** Handles transitions into and out of quiescence. Call it after every event. */
  update(status: Status): void {
    const { now, onQuiesced, onWoken } = this.#options;
    if (status.quiesced && this.#since === undefined) {
      this.#since = now();
      onQuiesced();
    } else if (!status.quiesced && this.#since !== undefined) {
      const quiescedMs = now() - this.#since;
      this.#since = undefined;
      onWoken(quiescedMs);
    }
    if (this.#waiting.length > 0 && this.#hasLeader(status)) this.#resolveWaiting();
    if (!this.#hasHeardLeader(status)) return;
    if (status.quiesced) this.#position.set(status);
    else this.#position.hasLeader(status);
  }

  /** Wakes the cluster. Resolves once this replica knows of a leader, or after an election timeout. */
  async wake(): Promise<void> {
    if (this.#since === undefined && this.#waking === undefined) return;
    this.#waking ??= this.#wake().finally(() => {
      this.#waking = undefined;
    });
    await this.#waking;
  }

  /** Handles a peer's wake-up call. Returns whether this replica is the leader or is campaigning. */
  wokenByPeer(): boolean {
    void this.wake();
    const { role } = this.#options.raft.status;
    return role === "leader" || role === "candidate" || role === "pre-candidate";
  }

  /**
   * Periodically tries to rejoin the cluster if this replica was interrupted while active, or found no leader
   * when it last woke. It is called for health and status requests, which otherwise never wake a replica.
   */
  retryIfInterrupted(): void {
    if (this.#closed || !this.quiesced || this.idleSince !== undefined) return;
    if (this.#position.retry(Date.now())) void this.wake();
  }

  /**
   * The wake-up in progress, if this replica is the only voter. Status requests should wait for it.
   *
   * A single-voter cluster never records an idle position, so a new instance doesn't apply its last entries
   * until it is elected. If the platform evicts the replica between a monitor's polls, every poll reaches a
   * new instance, and without this wait would always miss those entries.
   */
  get wakingAlone(): Promise<void> | undefined {
    const { configuration, id } = this.#options.raft.status;
    const isAlone = configuration !== undefined && votersOf(configuration).every((voter) => voter === id);
    return isAlone ? this.#waking : undefined;
  }

  /** Called when there has been no leader for a full failure detection period. */
  noLeader(): void {
    this.#position.clear(this.#options.raft.status, Date.now());
  }

  close(): void {
    this.#closed = true;
    this.#resolveWaiting();
  }

  async #wake(): Promise<void> {
    const { id, raft, event, peers, leadership, configuration } = this.#options;
    const { leader } = leadership;
    const { idle } = this;
    event(() => raft.stayAwake());
    // Even the leader has to wait, because it needs its peers' clocks to confirm how long it was idle.
    if (raft.status.role === "leader") return this.#waitForLeader(configuration.election_ms[1]);
    if (leader === id && !idle) {
      await this.#waitForLeader(HEARTBEATS_AFTER_INTERRUPTION * configuration.heartbeat_ms);
      if (this.#hasLeader(raft.status)) return;
    }
    const isOther = leader !== undefined && leader !== id;
    if (!isOther || !(await peers.wake(leader, configuration.heartbeat_ms))) event(() => this.#campaign());
    // A sole voter has already won the election, but its log clock won't settle until the next event. It has
    // no peers to trigger one, so run an empty event.
    if (this.#options.raft.status.role === "leader") event(() => {});
    await this.#waitForLeader(configuration.election_ms[1]);
  }

  /**
   * Starts an election, unless one is already running. The Raft core starts one automatically if this replica
   * was the last leader.
   */
  #campaign(): void {
    const { raft } = this.#options;
    if (raft.status.role === "follower") raft.campaign();
  }

  #waitForLeader(timeoutMs: number): Promise<void> {
    if (this.#hasLeader(this.#options.raft.status)) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.#timeouts.add(timeoutMs, resolve);
      this.#waiting.push(() => {
        cancel();
        resolve();
      });
    });
  }

  #hasLeader({ role, leader, id }: Status): boolean {
    if (role === "leader") return this.#options.leads();
    return leader !== undefined && leader !== id;
  }

  /**
   * Whether this instance is the leader or has heard from one. This distinguishes a replica that agreed to go
   * idle from a new instance, which merely starts out quiescent.
   */
  #hasHeardLeader({ role, leader }: Status): boolean {
    return role === "leader" || (leader !== undefined && this.#options.peers.heardAt(leader) > 0);
  }

  #resolveWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

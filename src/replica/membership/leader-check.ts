/**
 * Speeds up failover when the leader's process has exited. A follower that misses a heartbeat probes the
 * leader. If the connection is refused, or a new instance responds that it isn't the leader, the follower
 * campaigns without waiting for its election timeout. A probe that times out doesn't count, because the
 * leader may just be slow.
 */

import { nameOf } from "../../protocol/replica-id.ts";
import type { Raft } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { AdaptiveTimeout } from "../consensus/adaptive-timeout.ts";
import type { Peers } from "../peers/peers.ts";

/** The leader is checked after it has been silent for this many heartbeat intervals. */
const HEARTBEATS_BEFORE_PROBE = 1.5;

export interface LeaderCheckOptions {
  readonly raft: Raft<Command>;
  readonly peers: Peers;
  readonly now: () => number;
  readonly heartbeat_ms: number;
  readonly adaptiveTimeout: AdaptiveTimeout;
  /** Runs `input` as one event in the replica's engine. */
  readonly event: (input: () => void) => void;
  readonly log: (text: string) => void;
}

export class LeaderCheck {
  readonly #options: LeaderCheckOptions;
  #probing = false;

  constructor(options: LeaderCheckOptions) {
    this.#options = options;
  }

  /** Probes the leader if its heartbeat is overdue. Call it after every event while the cluster is awake. */
  update(): void {
    const { raft, peers, now, heartbeat_ms, adaptiveTimeout } = this.#options;
    const { role, leader, term } = raft.status;
    if (this.#probing || role !== "follower" || leader === undefined) return;
    const heardAt = peers.heardAt(leader);
    // Skip the probe if we have never heard from the leader. In that case we have just started, and will send
    // it a wake-up call anyway.
    if (
      heardAt > 0 &&
      now() - heardAt >= HEARTBEATS_BEFORE_PROBE * heartbeat_ms + adaptiveTimeout.slack_ms / 2
    )
      void this.#check(leader, term);
  }

  async #check(leader: string, term: number): Promise<void> {
    const { raft, peers, event, log } = this.#options;
    this.#probing = true;
    const heardAt = peers.heardAt(leader);
    // Probe twice, because a call can also fail if a healthy leader has just closed the connection.
    const isGone = (await this.#leads(leader)) === false && (await this.#leads(leader)) === false;
    this.#probing = false;
    if (!isGone || peers.heardAt(leader) > heardAt) return;
    log(`raft: leader is gone: ${nameOf(leader)} term=${term}`);
    event(() => raft.reportLeaderGone(term));
  }

  #leads(leader: string): Promise<boolean | undefined> {
    return this.#options.peers.wake(leader, this.#options.adaptiveTimeout.ms);
  }
}

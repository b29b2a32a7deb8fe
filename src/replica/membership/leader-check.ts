/**
 * Finds out early that the leader's process has ended. A follower that misses a heartbeat asks the leader. If nothing accepts its
 * connection, or another instance answers that it does not lead, the follower does not wait for its election timeout. A leader that
 * does not answer may only be slow: that is no reason to replace it.
 */

import { nameOf } from "../../protocol/replica-id.ts";
import type { Raft } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { AdaptiveTimeout } from "../consensus/adaptive-timeout.ts";
import type { Peers } from "../peers/peers.ts";

/** The leader is checked after it has been silent for this many heartbeat intervals. */
const SILENCE = 1.5;

export interface LeaderCheckOptions {
  readonly raft: Raft<Command>;
  readonly peers: Peers;
  readonly now: () => number;
  readonly heartbeat_ms: number;
  readonly adaptiveTimeout: AdaptiveTimeout;
  /** Runs `input` as an event of the replica. */
  readonly event: (input: () => void) => void;
  readonly log: (text: string) => void;
}

export class LeaderCheck {
  readonly #options: LeaderCheckOptions;
  #asking = false;

  constructor(options: LeaderCheckOptions) {
    this.#options = options;
  }

  /** Must be called after every event of an awake group. */
  update(): void {
    const { raft, peers, now, heartbeat_ms, adaptiveTimeout } = this.#options;
    const { role, leader, term } = raft.status;
    if (this.#asking || role !== "follower" || leader === undefined) return;
    const heardAt = peers.heardAt(leader);
    // If the leader was never heard, this replica has just started, and wakes the leader itself.
    if (heardAt > 0 && now() - heardAt >= SILENCE * heartbeat_ms + adaptiveTimeout.slack_ms / 2)
      void this.#check(leader, term);
  }

  async #check(leader: string, term: number): Promise<void> {
    const { raft, peers, event, log } = this.#options;
    this.#asking = true;
    const heardAt = peers.heardAt(leader);
    // The leader is asked twice, because a connection can also break when a living leader has just closed it.
    const isGone = (await this.#leads(leader)) === false && (await this.#leads(leader)) === false;
    this.#asking = false;
    if (!isGone || peers.heardAt(leader) > heardAt) return;
    log(`raft: leader is gone: ${nameOf(leader)} term=${term}`);
    event(() => raft.reportLeaderGone(term));
  }

  #leads(leader: string): Promise<boolean | undefined> {
    return this.#options.peers.wake(leader, this.#options.adaptiveTimeout.ms);
  }
}

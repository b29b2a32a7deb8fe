/** Tracks who this replica believes the leader is, and logs and reports any changes. */

import { nameOf } from "../../protocol/replica-id.ts";
import type { Declined } from "../../protocol/rpc.ts";
import type { Raft, Status } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { Observation } from "../local-events.ts";
import type { Store } from "../storage/store.ts";

interface View {
  readonly role: Status["role"];
  /** The leader's Raft ID. */
  readonly leader: string | undefined;
  readonly term: number;
}

export interface LeadershipOptions {
  readonly raft: Raft<Command>;
  readonly store: Store;
  readonly now: () => number;
  readonly log: (text: string) => void;
  readonly observe: (observation: Observation) => void;
  /** Called when this replica loses leadership. */
  readonly onLost: (term: number) => void;
}

export class LeadershipState {
  readonly #options: LeadershipOptions;
  #current: View;
  /** Elections that this replica has won since it started. */
  won = 0;
  /** The number of pulls that this replica has served since it started, including empty ones. */
  pulls = 0;
  /** When this replica last lost its leader, started or woke. */
  leaderlessSince: number;
  /** The wall clock time at which this instance was elected. Undefined if it isn't the leader. */
  electedAt: number | undefined;

  constructor(options: LeadershipOptions) {
    this.#options = options;
    const { role, leader, term } = options.raft.status;
    this.#current = { role, leader, term };
    this.leaderlessSince = options.now();
  }

  /** The role, leader and term as of the last event. */
  get current(): View {
    return this.#current;
  }

  /** The leader's Raft ID. In an idle cluster, this is the last known leader. */
  get leader(): string | undefined {
    const { raft, store } = this.#options;
    const { leader, quiesced } = raft.status;
    if (leader !== undefined || !quiesced) return leader;
    const stored = store.hardState();
    return stored.leader ?? stored.vote;
  }

  notLeader(): Declined {
    const { leader } = this;
    const { term } = this.#options.raft.status;
    return { type: "not-leader", term, ...(leader === undefined ? {} : { leader: nameOf(leader) }) };
  }

  /** Detects and reports changes of role, leader or term. Call it after every event. */
  update({ role, leader, term }: Status): void {
    const before = this.#current;
    if (before.role === role && before.leader === leader && before.term === term) return;
    this.#current = { role, leader, term };
    const { now, log, onLost, observe } = this.#options;
    if (before.leader !== undefined && leader === undefined) this.leaderlessSince = now();
    if (role !== "leader") this.electedAt = undefined;
    if (before.role === "leader" && (role !== "leader" || before.term !== term)) {
      onLost(before.term);
      log(`raft: leadership lost term=${before.term} now_term=${term}`);
    }
    if (role === "leader" && before.role !== "leader") {
      this.won++;
      this.electedAt = Date.now();
      log(`raft: election won term=${term}`);
      log(`raft: entering leader state term=${term}`);
    } else if (role !== before.role || leader !== before.leader) {
      log(`raft: entering ${role} state term=${term} leader=${leader === undefined ? "" : nameOf(leader)}`);
    }
    if (leader !== undefined && (leader !== before.leader || term !== before.term)) {
      observe({ type: "raft.leader_elected", leader_id: nameOf(leader), term });
    } else if (before.leader !== undefined && leader === undefined) {
      observe({ type: "raft.leader_lost", leader_id: nameOf(before.leader), term });
    }
  }
}

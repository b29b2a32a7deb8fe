/**
 * Finds the failures that Raft's heartbeats do not show. An idle group has no heartbeats, so a replica would notice neither that its
 * leader is silent nor that the others go on without it. And a leader whose calls arrive stays the leader, also if no other host can
 * call it. A check wakes nobody who answers, so it causes no election and keeps a healthy group idle.
 */

import { nameOf } from "../../protocol/replica-id.ts";
import { isQuorum, type Raft, type Status } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { LeadershipState } from "../consensus/leadership.ts";
import type { Quiescence } from "../consensus/quiescence.ts";
import type { Peers } from "../peers/peers.ts";
import type { RoundTrips } from "../peers/round-trips.ts";
import type { Store } from "../storage/store.ts";
import type { Members } from "./members.ts";
import type { MovedMembers } from "./moved-members.ts";

/** A replica that answers within this time is only slow. The rest of the router's five seconds is for an election and the write. */
export const ANSWER_MS = 1_500;
/** A new connection takes three round trips, so a distant host may never answer a check in time. It is measured with this timeout. */
const DISTANT_MS = 10_000;
/** The pause between the checks of a replica on a host, where calls are not billed. */
const PAUSE_MS = 2_000;
/** An idle replica on a host writes at every so many checks. If its storage hangs, the process then falls silent, and the others notice. */
const CHECKS_PER_WRITE = 4;
/**
 * The backoff between handovers. It doubles with each one, because a failed handover costs an election, and every election restarts
 * the timers of all leases. It starts anew when this replica has tried no handover for twice the longest pause.
 */
const HANDOVER_PAUSE_MS_MIN = 15_000;
const HANDOVER_PAUSE_MS_MAX = 10 * 60_000;

export interface LinkCheckOptions {
  readonly id: string;
  readonly onHost: boolean;
  readonly raft: Raft<Command>;
  readonly store: Store;
  readonly peers: Peers;
  readonly roundTrips: RoundTrips;
  readonly members: Members;
  readonly moved: MovedMembers;
  readonly leadership: LeadershipState;
  readonly quiescence: Quiescence;
  readonly now: () => number;
  readonly event: (input: () => void) => void;
  readonly log: (text: string) => void;
}

export class LinkCheck {
  readonly #options: LinkCheckOptions;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #doubting = false;
  #isMeasuring = false;
  #closed = false;
  #checks = 0;
  #silent: readonly string[] = [];
  #missed: { readonly term: number; readonly at: number } | undefined;
  /** The last handover that this replica began. It outlasts the term, because a failed handover ends the term too. */
  #handover: { readonly successor: string; readonly at: number; readonly pause_ms: number } | undefined;

  constructor(options: LinkCheckOptions) {
    this.#options = options;
  }

  /** The members that did not answer the last check. Only a replica on a host checks often enough to say so. */
  get silent(): readonly string[] {
    return this.#options.onHost ? this.#silent : [];
  }

  /**
   * Whether this replica has just heard its leader while its own call to the leader got no answer. It says so only if its calls reached
   * a majority, because it could not take the leader's place otherwise.
   */
  get missesLeader(): boolean {
    const { now, raft } = this.#options;
    const missed = this.#missed;
    return missed !== undefined && now() - missed.at < ANSWER_MS && missed.term === raft.status.term;
  }

  /** There is a sign that the leader is silent, or that this replica is cut off. */
  async doubt(): Promise<void> {
    const { onHost, quiescence, raft } = this.#options;
    if (this.#doubting || !(quiescence.quiesced || (onHost && raft.status.role === "follower"))) return;
    this.#doubting = true;
    await this.#check({ needsLeader: true });
    this.#doubting = false;
  }

  /** Must be called after every event. */
  update(status: Status): void {
    const { onHost, peers } = this.#options;
    if (!onHost) return;
    this.#checkLater();
    // What followers have reported is about this replica's leadership, and does not hold for a later one.
    if (status.role !== "leader") peers.cannotCall.clear();
    else if (status.successor === undefined && peers.cannotCall.size > 0) this.#handOver();
  }

  /** Hands the leadership over if a majority cannot call this leader. */
  #handOver(): void {
    const { peers, members, raft, now, log } = this.#options;
    const last = this.#handover;
    if (last !== undefined && now() < last.at + last.pause_ms) return;
    const misses = (member: string): boolean => peers.cannotCall.has(member) && members.reaches(member);
    if (!isQuorum(members.configuration, misses)) return;
    const isRepeated = last !== undefined && now() < last.at + 2 * HANDOVER_PAUSE_MS_MAX;
    const pause_ms = isRepeated ? Math.min(2 * last.pause_ms, HANDOVER_PAUSE_MS_MAX) : HANDOVER_PAUSE_MS_MIN;
    const wasTried = (member: string): number => Number(member === last?.successor);
    for (const successor of members.ids.filter(misses).sort((a, b) => wasTried(a) - wasTried(b))) {
      if (raft.transferLeadership(successor).type !== "started") continue;
      this.#handover = { successor, at: now(), pause_ms };
      log(
        `raft: a quorum cannot reach this leader, so it is transferring leadership to ${nameOf(successor)}`,
      );
      return;
    }
  }

  close(): void {
    this.#closed = true;
    // biome-ignore lint/style/noRestrictedGlobals: it happens once, when the engine ends
    if (this.#timer !== undefined) clearTimeout(this.#timer);
  }

  #checkLater(): void {
    const { quiescence, store, now, event } = this.#options;
    // A replica that was interrupted may fail whenever it wakes, so it keeps its own pace.
    if (this.#timer !== undefined || this.#closed || (quiescence.quiesced && !quiescence.idle)) return;
    this.#timer = setTimeout(async () => {
      if (quiescence.idle && ++this.#checks % CHECKS_PER_WRITE === 0)
        event(() => store.setState("checked", { at: now() }));
      await this.#check({ needsLeader: false });
      void this.#options.moved.search(this.#silent);
      void this.#measureSilent();
      this.#timer = undefined;
      this.#checkLater();
    }, PAUSE_MS);
  }

  /** Tells distant members from silent ones. A member is called twice, because the first call may have to connect. */
  async #measureSilent(): Promise<void> {
    const { raft, peers, members, roundTrips } = this.#options;
    if (this.#isMeasuring || this.#closed) return;
    this.#isMeasuring = true;
    const { term, lastLog } = raft.status;
    const { ids } = members;
    const measure = async (member: string): Promise<void> => {
      const call = () => peers.sleepsAt(member, { term, index: lastLog.index }, DISTANT_MS);
      if ((await call()) === undefined) roundTrips.forget((peer) => peer === member);
      else await roundTrips.time(member, call);
    };
    await Promise.all(this.#silent.map(measure));
    roundTrips.forget((peer) => !ids.includes(peer));
    this.#isMeasuring = false;
  }

  /** A replica may sleep on while a majority sleeps at the same entry, because the others cannot commit anything then. */
  async #check({ needsLeader }: { readonly needsLeader: boolean }): Promise<void> {
    const { id, onHost, raft, peers, roundTrips, members, leadership, quiescence, now, log } = this.#options;
    const { term, lastLog, quiesced } = raft.status;
    const { leader } = leadership;
    const position = { term, index: lastLog.index };
    const asked = members.ids.filter((member) => member !== id);
    const ask = (member: string) => {
      const call = () => peers.sleepsAt(member, position, ANSWER_MS);
      return onHost ? roundTrips.time(member, call) : call();
    };
    const answers = await Promise.all(asked.map(ask));
    if (this.#closed) return;
    this.#silent = asked.filter((_, at) => answers[at] === undefined);
    // A leader that was merely paused has sent nothing either.
    const isMissed = this.#silent.some(
      (member) => member === leader && now() - peers.heardAt(member) < ANSWER_MS / 2,
    );
    const couldLead = isQuorum(members.configuration, (member) => !this.#silent.includes(member));
    this.#missed = isMissed && couldLead ? { term, at: now() } : undefined;
    const sleeps = (member?: string): boolean =>
      member === id || answers[asked.indexOf(member ?? "")] === true;
    const isConfirmed = isQuorum(members.configuration, sleeps) && (!needsLeader || sleeps(leader));
    if (isConfirmed || !quiesced || !quiescence.sleepsAt(position)) return;
    log(`raft: not all replicas are idle, silent=${this.#silent.map(nameOf).join(",")}`);
    void quiescence.wake();
  }
}

/**
 * Detects two kinds of failure that Raft's heartbeats miss:
 *
 * - An idle cluster has no heartbeats, so a replica wouldn't notice that its leader has died, or that the
 *   others have resumed without it.
 * - A leader stays in charge as long as its outgoing calls work, even if no other host can call it.
 *
 * A check doesn't wake the replicas that it queries, so a healthy cluster stays idle and holds no election.
 */

import { nameOf } from "../../protocol/replica-id.ts";
import { isQuorum, type Raft, type Status } from "../../raft/index.ts";
// biome-ignore lint/style/noRestrictedImports: the timer is stopped only once, when the engine ends
import { startTimer } from "../../runtime/timers.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { LeadershipState } from "../consensus/leadership.ts";
import type { Quiescence } from "../consensus/quiescence.ts";
import type { Peers } from "../peers/peers.ts";
import type { RoundTrips } from "../peers/round-trips.ts";
import type { Store } from "../storage/store.ts";
import type { Members } from "./members.ts";
import type { MovedMembers } from "./moved-members.ts";

/**
 * The timeout for a link check. It leaves enough of the router's five-second deadline for an election and the
 * write.
 */
export const LINK_CHECK_TIMEOUT_MS = 1_500;
/**
 * The longer timeout for measuring latency to distant hosts. Opening a connection takes three round trips, so
 * such hosts may never respond within the normal timeout.
 */
const DISTANT_MS = 10_000;
/**
 * The interval between periodic checks. Only self-hosted replicas run them, since their calls aren't billed.
 */
const CHECK_INTERVAL_MS = 2_000;
/**
 * An idle self-hosted replica writes to storage on every Nth check. If its disk has hung, the write makes it
 * stop responding, so the others notice.
 */
const CHECKS_PER_WRITE = 4;
/**
 * The backoff between leadership transfers. It doubles each time, because a failed transfer costs an
 * election, and every election restarts all lease timers. It resets after twice the maximum backoff has
 * passed without an attempt.
 */
const TRANSFER_BACKOFF_MS_MIN = 15_000;
const TRANSFER_BACKOFF_MS_MAX = 10 * 60_000;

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
  #stopTimer: (() => void) | undefined;
  #checkingOnDemand = false;
  #isMeasuring = false;
  #closed = false;
  #checks = 0;
  #unresponsive: readonly string[] = [];
  #missed: { readonly term: number; readonly at: number } | undefined;
  /**
   * The last leadership transfer that this replica started. We keep it across terms, because even a failed
   * transfer can end the term.
   */
  #lastTransfer: { readonly successor: string; readonly at: number; readonly pause_ms: number } | undefined;

  constructor(options: LinkCheckOptions) {
    this.#options = options;
  }

  /**
   * The members that didn't respond to the last check. Always empty on Cloudflare, where checks are too rare
   * for this to be current.
   */
  get silent(): readonly string[] {
    return this.#options.onHost ? this.#unresponsive : [];
  }

  /**
   * Whether we are receiving the leader's messages but just failed to call it. We report this only if we can
   * reach a quorum, because otherwise we couldn't take over.
   */
  get cannotCallLeader(): boolean {
    const { now, raft } = this.#options;
    const missed = this.#missed;
    return (
      missed !== undefined && now() - missed.at < LINK_CHECK_TIMEOUT_MS && missed.term === raft.status.term
    );
  }

  /**
   * Runs a check immediately, because something suggests that the leader is down or this replica is
   * partitioned.
   */
  async doubt(): Promise<void> {
    const { onHost, quiescence, raft } = this.#options;
    if (this.#checkingOnDemand || !(quiescence.quiesced || (onHost && raft.status.role === "follower")))
      return;
    this.#checkingOnDemand = true;
    await this.#check({ needsLeader: true });
    this.#checkingOnDemand = false;
  }

  /** Schedules the periodic check, and transfers leadership if necessary. Call it after every event. */
  update(status: Status): void {
    const { onHost, peers } = this.#options;
    if (!onHost) return;
    this.#checkLater();
    // Discard the followers' reports when we step down, so that they don't carry over to a later term.
    if (status.role !== "leader") peers.cannotCall.clear();
    else if (status.successor === undefined && peers.cannotCall.size > 0) this.#transferIfUnreachable();
  }

  /** Transfers leadership if a quorum has reported that it can't call this leader. */
  #transferIfUnreachable(): void {
    const { peers, members, raft, now, log } = this.#options;
    const last = this.#lastTransfer;
    if (last !== undefined && now() < last.at + last.pause_ms) return;
    const misses = (member: string): boolean => peers.cannotCall.has(member) && members.reaches(member);
    if (!isQuorum(members.configuration, misses)) return;
    const isRepeated = last !== undefined && now() < last.at + 2 * TRANSFER_BACKOFF_MS_MAX;
    const pauseMs = isRepeated
      ? Math.min(2 * last.pause_ms, TRANSFER_BACKOFF_MS_MAX)
      : TRANSFER_BACKOFF_MS_MIN;
    const wasTried = (member: string): number => Number(member === last?.successor);
    for (const successor of members.ids.filter(misses).sort((a, b) => wasTried(a) - wasTried(b))) {
      if (raft.transferLeadership(successor).type !== "started") continue;
      this.#lastTransfer = { successor, at: now(), pause_ms: pauseMs };
      log(
        `raft: a quorum cannot reach this leader, so it is transferring leadership to ${nameOf(successor)}`,
      );
      return;
    }
  }

  close(): void {
    this.#closed = true;
    this.#stopTimer?.();
  }

  #checkLater(): void {
    const { quiescence, store, now, event } = this.#options;
    // Skip checks on a replica that was interrupted. It may crash whenever it wakes, so it retries on its own
    // slower schedule.
    if (this.#stopTimer !== undefined || this.#closed || (quiescence.quiesced && !quiescence.idle)) return;
    this.#stopTimer = startTimer(CHECK_INTERVAL_MS, async () => {
      if (quiescence.idle && ++this.#checks % CHECKS_PER_WRITE === 0)
        event(() => store.setState("checked", { at: now() }));
      await this.#check({ needsLeader: false });
      void this.#options.moved.search(this.#unresponsive);
      void this.#measureUnresponsive();
      this.#stopTimer = undefined;
      this.#checkLater();
    });
  }

  /**
   * Finds out whether unresponsive members are just far away, by retrying with a longer timeout. We time the
   * second of two calls, because the first may include connection setup.
   */
  async #measureUnresponsive(): Promise<void> {
    const { raft, peers, members, roundTrips } = this.#options;
    if (this.#isMeasuring || this.#closed) return;
    this.#isMeasuring = true;
    const { term, lastLog } = raft.status;
    const { ids } = members;
    const measure = async (member: string): Promise<void> => {
      const call = () => peers.isIdleAt(member, { term, index: lastLog.index }, DISTANT_MS);
      if ((await call()) === undefined) roundTrips.forget((peer) => peer === member);
      else await roundTrips.time(member, call);
    };
    await Promise.all(this.#unresponsive.map(measure));
    roundTrips.forget((peer) => !ids.includes(peer));
    this.#isMeasuring = false;
  }

  /**
   * Queries every peer, and wakes this replica unless a quorum is idle at the same log position. With a
   * quorum idle, the remaining replicas can't commit anything, so it is safe to stay idle.
   */
  async #check({ needsLeader }: { readonly needsLeader: boolean }): Promise<void> {
    const { id, onHost, raft, peers, roundTrips, members, leadership, quiescence, now, log } = this.#options;
    const { term, lastLog, quiesced } = raft.status;
    const { leader } = leadership;
    const position = { term, index: lastLog.index };
    const asked = members.ids.filter((member) => member !== id);
    const ask = (member: string) => {
      const call = () => peers.isIdleAt(member, position, LINK_CHECK_TIMEOUT_MS);
      return onHost ? roundTrips.time(member, call) : call();
    };
    const responses = await Promise.all(asked.map(ask));
    if (this.#closed) return;
    this.#unresponsive = asked.filter((_, at) => responses[at] === undefined);
    // Require a recent message from the leader, to distinguish a one-way link failure from a paused process.
    const isMissed = this.#unresponsive.some(
      (member) => member === leader && now() - peers.heardAt(member) < LINK_CHECK_TIMEOUT_MS / 2,
    );
    const couldLead = isQuorum(members.configuration, (member) => !this.#unresponsive.includes(member));
    this.#missed = isMissed && couldLead ? { term, at: now() } : undefined;
    const sleeps = (member?: string): boolean =>
      member === id || responses[asked.indexOf(member ?? "")] === true;
    const isConfirmed = isQuorum(members.configuration, sleeps) && (!needsLeader || sleeps(leader));
    if (isConfirmed || !quiesced || !quiescence.isIdleAt(position)) return;
    log(`raft: not all replicas are idle, silent=${this.#unresponsive.map(nameOf).join(",")}`);
    void quiescence.wake();
  }
}

/**
 * Transfers leadership to a reachable voter, and converts the Raft core's rejections into error messages for
 * operators.
 */

import { nameOf } from "../../protocol/replica-id.ts";
import type { Changed, ChangeRefused, Declined, ReplicaName } from "../../protocol/rpc.ts";
import type { Raft, Refused, Started } from "../../raft/index.ts";
import { sleep } from "../../runtime/timers.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { AdaptiveTimeout } from "../consensus/adaptive-timeout.ts";
import type { Members } from "./members.ts";

/**
 * How much longer to wait for a transfer's result, on top of the Raft core's own timeout (the leader
 * stickiness period).
 */
const SLACK_MS = 1_000;
const POLL_MS = 5;
/**
 * How long to wait for the successor to catch up. Under load, followers are almost always a few entries
 * behind.
 */
const CATCH_UP_MS = 1_000;
/** How long a promotion waits for a responsive learner to catch up, which may require a snapshot. */
const LEARNER_MS = 10_000;
/**
 * How long a promotion waits for a learner to respond at all. A newly elected leader may not have heard from
 * it yet.
 */
const UNRESPONSIVE_LEARNER_MS = 500;
/** How long to prefer other voters after a transfer to one of them has failed. */
const AVOID_MS = 60_000;

export type ChangeResponse = Changed | ChangeRefused | Declined;

export interface LeadershipTransferOptions {
  readonly id: string;
  readonly raft: Raft<Command>;
  readonly members: Members;
  readonly adaptiveTimeout: AdaptiveTimeout;
  readonly now: () => number;
  readonly event: (input: () => void) => void;
  readonly notLeader: () => Declined;
}

export class LeadershipTransfer {
  readonly #options: LeadershipTransferOptions;
  /**
   * When a transfer to each voter last failed. A voter can be fully caught up and still be unable to request
   * votes.
   */
  readonly #failedAt = new Map<string, number>();

  constructor(options: LeadershipTransferOptions) {
    this.#options = options;
  }

  /** Picks the reachable voter with the longest log, preferring those without a recent failed transfer. */
  best(candidates: readonly string[]): string | undefined {
    const { raft, members, id: own, now } = this.#options;
    if (raft.status.role !== "leader") return undefined;
    const isAvoided = (id: string): number =>
      Number(now() < (this.#failedAt.get(id) ?? Number.NEGATIVE_INFINITY) + AVOID_MS);
    return candidates
      .filter((id) => id !== own && members.reaches(id) && !members.states.differs(id))
      .sort((a, b) => isAvoided(a) - isAvoided(b) || members.storedBy(b) - members.storedBy(a))[0];
  }

  /**
   * Transfers leadership, and resolves with the new leader or the reason for the failure. Writes are blocked
   * during a transfer, so we don't start until the successor has stored the entry at index `barrier`.
   */
  async to(successor: string, barrier: number): Promise<ChangeResponse> {
    const response = await this.#transfer(successor, barrier);
    if (response.type === "change-refused") this.#failedAt.set(successor, this.#options.now());
    return response;
  }

  async #transfer(successor: string, barrier: number): Promise<ChangeResponse> {
    const { raft, now, notLeader, adaptiveTimeout } = this.#options;
    const outcome = await this.#start(successor, barrier);
    if (outcome === undefined) return notLeader();
    if (outcome.type === "refused") return refusalOf(nameOf(successor), outcome, this.#options);
    for (const until = now() + adaptiveTimeout.ms + SLACK_MS; now() < until; await sleep(POLL_MS)) {
      const { status } = raft;
      if (status.role === "leader" ? status.successor === undefined : status.leader !== undefined) break;
    }
    const { role, leader, term } = raft.status;
    if (role === "leader" || leader === undefined) {
      return refused("transfer-failed", `${nameOf(successor)} did not take over in time`);
    }
    return { type: "transferred", leader: nameOf(leader), term };
  }

  async #start(successor: string, barrier: number): Promise<Started | Refused | undefined> {
    const { raft, members, event, now } = this.#options;
    for (const until = now() + CATCH_UP_MS; ; await sleep(POLL_MS)) {
      const matched = members.storedBy(successor);
      if (matched < barrier && raft.status.role === "leader") {
        if (now() < until) continue;
        return { type: "refused", refusal: { type: "learner-behind", matched } };
      }
      let outcome: Started | Refused | undefined;
      event(() => {
        outcome = raft.transferLeadership(successor);
      });
      if (outcome === undefined || !isLagging(outcome) || now() >= until) return outcome;
    }
  }
}

function isLagging(outcome: Started | Refused): boolean {
  return outcome.type === "refused" && outcome.refusal.type === "learner-behind";
}

export function refused(code: ChangeRefused["code"], detail: string): ChangeRefused {
  return { type: "change-refused", code, detail };
}

/** Retries a promotion until the learner has caught up, stops responding or runs out of time. */
export async function retryUntilCaughtUp(
  promote: () => Promise<ChangeResponse>,
  isLearnerResponsive: () => boolean,
  now: () => number,
): Promise<ChangeResponse> {
  const until = now() + LEARNER_MS;
  for (let heardAt = now(); ; await sleep(POLL_MS)) {
    const response = await promote();
    if (!("code" in response) || response.code !== "learner-behind") return response;
    if (isLearnerResponsive()) heardAt = now();
    if (now() >= Math.min(until, heardAt + UNRESPONSIVE_LEARNER_MS)) return response;
  }
}

/** Builds the error message for a learner that is too far behind to be promoted. */
export function notCaughtUp(nodeId: ReplicaName, matched: number, commit: number): string {
  return `${nodeId} is behind or responding slowly (it has ${matched} of ${commit} log entries); make sure that it is running, and try again when it has caught up`;
}

/** Converts a rejection from the Raft core into the response to a membership request. */
export function refusalOf(
  nodeId: ReplicaName,
  { refusal }: Refused,
  { raft, notLeader }: Pick<LeadershipTransferOptions, "raft" | "notLeader">,
): ChangeResponse {
  switch (refusal.type) {
    case "not-leader":
      return notLeader();
    case "learner-behind":
      return refused("learner-behind", notCaughtUp(nodeId, refusal.matched, raft.status.commit));
    case "invalid-change":
      return refused("member-unknown", refusal.reason);
    case "transferring":
      return refused("change-in-progress", `leadership is being transferred to ${nameOf(refusal.successor)}`);
    case "change-in-progress":
      return refused("change-in-progress", "the previous membership change has not taken effect yet");
    default: {
      const detail = `the leader cannot change the membership right now: ${refusal.type}`;
      return { type: "unavailable", code: "no-leader", detail, retry_after_ms: 1000 };
    }
  }
}

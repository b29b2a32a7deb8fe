/**
 * Lets the leader determine whose state has diverged. Every member includes a digest of its command outcomes
 * in its responses, and the leader compares that with its own digest at the same index. If they disagree, the
 * majority is assumed to be correct.
 */

import type { OutcomePoint } from "../../protocol/codec.ts";
import {
  isQuorum,
  type LogIndex,
  type Configuration as RaftConfiguration,
  replicasOf,
} from "../../raft/index.ts";
import type { RecentDigests } from "../consensus/recent-digests.ts";

export type Verdict =
  /** No member is known to differ. */
  | { readonly type: "equal" }
  /** These members have diverged, and a majority agrees with this replica. */
  | { readonly type: "others"; readonly members: readonly string[] }
  /** This replica has diverged, and these members form a majority that agrees on a different state. */
  | { readonly type: "own"; readonly members: readonly string[] }
  /** These members disagree with this replica, but neither side has a known majority. */
  | { readonly type: "undecided"; readonly members: readonly string[] };

interface Report {
  readonly point: OutcomePoint;
  /** The first index at which we saw the member's digest differ from ours, if any. */
  readonly differsSince: LogIndex | undefined;
}

export class StateComparison {
  readonly #own: string;
  readonly #digests: RecentDigests;
  readonly #reports = new Map<string, Report>();

  /**
   * @param own This replica's Raft ID.
   * @param digests This replica's recent digests.
   */
  constructor(own: string, digests: RecentDigests) {
    this.#own = own;
    this.#digests = digests;
  }

  /** Records a member's digest, and compares it with ours at the same index. */
  report(member: string, point: OutcomePoint): void {
    const [index, digest] = point;
    const known = this.#digests.at(index);
    if (known === undefined) return;
    const differsSince = known === digest ? undefined : (this.#reports.get(member)?.differsSince ?? index);
    this.#reports.set(member, { point, differsSince });
  }

  /** Discards all reports. Call it when the leader changes or this replica's tables are replaced. */
  clear(): void {
    this.#reports.clear();
  }

  /** Whether all reported digests match ours. */
  get areEqual(): boolean {
    return [...this.#reports.values()].every(({ differsSince }) => differsSince === undefined);
  }

  differs(member: string): boolean {
    return this.#reports.get(member)?.differsSince !== undefined;
  }

  /** Returns the digest that a member should have had at the index of its last report. */
  shouldBe(member: string): OutcomePoint | undefined {
    const [index] = this.#reports.get(member)?.point ?? [0];
    const digest = this.#digests.at(index);
    return digest === undefined ? undefined : [index, digest];
  }

  verdict(configuration: RaftConfiguration): Verdict {
    const differing = replicasOf(configuration).filter((id) => this.differs(id));
    if (differing.length === 0) return { type: "equal" };
    const outvoted = differing.filter((member) => this.#isOutvoted(member, configuration));
    if (outvoted.length > 0) return { type: "others", members: outvoted };
    for (const one of differing) {
      const alike = differing.filter((other) => this.#haveEqualReports(one, other));
      if (isQuorum(configuration, (id) => alike.includes(id))) return { type: "own", members: alike };
    }
    return { type: "undecided", members: differing };
  }

  /** Whether a quorum agrees with us at the index where `member` was first seen to diverge. */
  #isOutvoted(member: string, configuration: RaftConfiguration): boolean {
    const since = this.#reports.get(member)?.differsSince ?? Number.POSITIVE_INFINITY;
    return isQuorum(configuration, (id) => id === this.#own || this.#agreesUpTo(id, since));
  }

  /**
   * Whether a member's state matched ours at `index`. Digests are cumulative, so a match at any later index
   * also counts.
   */
  #agreesUpTo(member: string, index: LogIndex): boolean {
    const report = this.#reports.get(member);
    return report !== undefined && report.differsSince === undefined && report.point[0] >= index;
  }

  #haveEqualReports(one: string, other: string): boolean {
    const [a, b] = [this.#reports.get(one)?.point, this.#reports.get(other)?.point];
    return a?.[0] === b?.[0] && a?.[1] === b?.[1];
  }
}

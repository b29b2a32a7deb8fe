/**
 * Lets a leader find out whose state differs. Every member reports a digest of its outcomes with its answers, and the leader
 * compares it with its own digest at the same entry. The majority is right.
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
  /** These members differ from this replica and a majority. */
  | { readonly type: "others"; readonly members: readonly string[] }
  /** These members are a majority with equal states, and this replica differs from them. */
  | { readonly type: "own"; readonly members: readonly string[] }
  /** These members differ from this replica, and no majority is known. */
  | { readonly type: "undecided"; readonly members: readonly string[] };

interface Report {
  readonly point: OutcomePoint;
  /** The first entry with a difference. Undefined: there is none. */
  readonly differsSince: LogIndex | undefined;
}

export class StateComparison {
  readonly #own: string;
  readonly #digests: RecentDigests;
  readonly #reports = new Map<string, Report>();

  /** @param own identity of this replica, whose digests these are */
  constructor(own: string, digests: RecentDigests) {
    this.#own = own;
    this.#digests = digests;
  }

  /** A member reports this digest. */
  report(member: string, point: OutcomePoint): void {
    const [index, digest] = point;
    const known = this.#digests.at(index);
    if (known === undefined) return;
    const differsSince = known === digest ? undefined : (this.#reports.get(member)?.differsSince ?? index);
    this.#reports.set(member, { point, differsSince });
  }

  /** Forgets all reports, after a change of the leader or of this replica's tables. */
  clear(): void {
    this.#reports.clear();
  }

  /** No member is known to differ. */
  get areEqual(): boolean {
    return [...this.#reports.values()].every(({ differsSince }) => differsSince === undefined);
  }

  differs(member: string): boolean {
    return this.#reports.get(member)?.differsSince !== undefined;
  }

  /** The digest that a member which differs should have, at the entry of its last report. */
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

  /** Whether a majority has another digest than `member` had when it was first seen to differ. */
  #isOutvoted(member: string, configuration: RaftConfiguration): boolean {
    const since = this.#reports.get(member)?.differsSince ?? Number.POSITIVE_INFINITY;
    return isQuorum(configuration, (id) => id === this.#own || this.#agreesUpTo(id, since));
  }

  /** Digests that are equal at an entry were equal at all entries before it. */
  #agreesUpTo(member: string, index: LogIndex): boolean {
    const report = this.#reports.get(member);
    return report !== undefined && report.differsSince === undefined && report.point[0] >= index;
  }

  #haveEqualReports(one: string, other: string): boolean {
    const [a, b] = [this.#reports.get(one)?.point, this.#reports.get(other)?.point];
    return a?.[0] === b?.[0] && a?.[1] === b?.[1];
  }
}

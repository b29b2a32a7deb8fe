/**
 * Tracks when inputs were erased, because copies of them remain in the log and in outdated rows. A few
 * minutes later, the leader proposes `purge-copies`, and each replica removes its own copies when it applies
 * that command. This way, an idle cluster needs only one alarm, and a replica that was offline purges as it
 * catches up.
 */

import type { ErasurePeriod, Instant, MetaRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { Moment } from "./task-lifecycle.ts";

/**
 * Erasures are grouped into periods of this length. A purge leaves newer periods for next time, so that it
 * doesn't delete recent log entries that a slow follower still needs.
 */
const PERIOD_MS = 180_000;
const PERIODS_MAX = 32;

type StoredErasures = Pick<MetaRecord, "erasures" | "purged_index">;

export class Erasures {
  readonly #periods: ErasurePeriod[];
  #purgedIndex: number;

  constructor({ erasures = [], purged_index = 0 }: StoredErasures) {
    this.#periods = [...erasures];
    this.#purgedIndex = purged_index;
  }

  get stored(): StoredErasures {
    return {
      ...(this.#periods.length === 0 ? {} : { erasures: [...this.#periods] }),
      ...(this.#purgedIndex === 0 ? {} : { purged_index: this.#purgedIndex }),
    };
  }

  /** The time of the oldest erasure that hasn't been purged. */
  get since(): Instant | undefined {
    return this.#periods[0]?.since;
  }

  get purged_index(): number {
    return this.#purgedIndex;
  }

  note({ now, index, rules }: Moment): void {
    if (rules < RULE.erasesInputs) return;
    const last = this.#periods.at(-1);
    const extendsLast =
      last !== undefined && (now < last.since + PERIOD_MS || this.#periods.length === PERIODS_MAX);
    if (extendsLast) this.#periods.pop();
    this.#periods.push({ since: extendsLast ? last.since : now, index });
  }

  /** Marks the periods that began at or before `erasedBy` as purged. */
  purge(erasedBy: Instant): void {
    for (
      let [first] = this.#periods;
      first !== undefined && first.since <= erasedBy;
      [first] = this.#periods
    ) {
      this.#purgedIndex = first.index;
      this.#periods.shift();
    }
  }
}

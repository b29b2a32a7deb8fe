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
 * Erasures are grouped into periods of this length. Later ones wait for the next purge, so that it doesn't
 * delete recent log entries that a slow follower still needs.
 */
const PERIOD_MS = 180_000;
const PERIODS_MAX = 32;

type StoredErasures = Pick<MetaRecord, "erasures" | "purged_index">;

export class Erasures {
  readonly #periods: ErasurePeriod[];
  #purged_index: number;

  constructor({ erasures = [], purged_index = 0 }: StoredErasures) {
    this.#periods = [...erasures];
    this.#purged_index = purged_index;
  }

  get stored(): StoredErasures {
    return {
      ...(this.#periods.length === 0 ? {} : { erasures: [...this.#periods] }),
      ...(this.#purged_index === 0 ? {} : { purged_index: this.#purged_index }),
    };
  }

  /** The time of the oldest erasure that hasn't been purged. */
  get since(): Instant | undefined {
    return this.#periods[0]?.since;
  }

  get purged_index(): number {
    return this.#purged_index;
  }

  note({ now, index, rules }: Moment): void {
    if (rules < RULE.erasesInputs) return;
    const last = this.#periods.at(-1);
    const lasts =
      last !== undefined && (now < last.since + PERIOD_MS || this.#periods.length === PERIODS_MAX);
    if (lasts) this.#periods.pop();
    this.#periods.push({ since: lasts ? last.since : now, index });
  }

  /** Marks the periods that began at or before `erased_by` as purged. */
  purge(erased_by: Instant): void {
    for (
      let [first] = this.#periods;
      first !== undefined && first.since <= erased_by;
      [first] = this.#periods
    ) {
      this.#purged_index = first.index;
      this.#periods.shift();
    }
  }
}

/**
 * A ring buffer of the state machine's running digest after each recent entry. It lets two replicas compare
 * their state at an index that both have applied.
 */

import type { OutcomePoint } from "../../protocol/codec.ts";
import type { LogIndex } from "../../raft/index.ts";

/** The number of digests to keep. A replica that is further behind isn't compared until it catches up. */
const CAPACITY = 4_096;

export class RecentDigests {
  readonly #digests = new Uint32Array(CAPACITY);
  #first = 0;
  /** The index of the newest digest. It is less than `#first` if there is none. */
  #last = -1;

  get newest(): OutcomePoint | undefined {
    const digest = this.at(this.#last);
    return digest === undefined ? undefined : [this.#last, digest];
  }

  at(index: LogIndex): number | undefined {
    const known = index >= this.#first && index <= this.#last && index > this.#last - CAPACITY;
    return known ? this.#digests[index % CAPACITY] : undefined;
  }

  /**
   * Records the digest after an entry. `digest` is undefined under state machine versions that don't compute
   * one.
   */
  add(index: LogIndex, digest: number | undefined): void {
    if (index !== this.#last + 1 || digest === undefined) this.#first = index;
    this.#last = digest === undefined ? index - 1 : index;
    if (digest !== undefined) this.#digests[index % CAPACITY] = digest;
  }
}

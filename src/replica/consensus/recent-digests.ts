/** Digests of the outcomes of all entries up to each of the newest ones. Replicas compare them at an entry that both have applied. */

import type { OutcomePoint } from "../../protocol/codec.ts";
import type { LogIndex } from "../../raft/index.ts";

/** So many digests are kept. A replica that lacks more entries is compared after it has caught up. */
const KEPT = 4_096;

export class RecentDigests {
  readonly #digests = new Uint32Array(KEPT);
  #first = 0;
  /** The index of the newest digest. It is less than `#first` if there is none. */
  #last = -1;

  get newest(): OutcomePoint | undefined {
    const digest = this.at(this.#last);
    return digest === undefined ? undefined : [this.#last, digest];
  }

  at(index: LogIndex): number | undefined {
    const known = index >= this.#first && index <= this.#last && index > this.#last - KEPT;
    return known ? this.#digests[index % KEPT] : undefined;
  }

  /** @param digest undefined under rules that keep no digest */
  add(index: LogIndex, digest: number | undefined): void {
    if (index !== this.#last + 1 || digest === undefined) this.#first = index;
    this.#last = digest === undefined ? index - 1 : index;
    if (digest !== undefined) this.#digests[index % KEPT] = digest;
  }
}

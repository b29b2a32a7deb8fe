/**
 * Finds changes of tokens that are in this replica's log and not applied yet. Such a change may be committed already, so a router must not
 * take this replica's table for the newest.
 */

import { changesTokens } from "../../state-machine/index.ts";
import type { Store } from "../storage/store.ts";

const PIECE_BYTES = 1024 * 1024;

export class PendingTokens {
  readonly #store: Store;
  /** The last entry that was searched. Routers ask many times a second during an election, while the log stands still. */
  #searched: { readonly index: number; readonly term: number } | undefined;
  #found = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  /** The index of the last such change after the entry `applied`; 0 if there is none. */
  lastAfter(applied: number): number {
    const { log } = this.#store;
    if (this.#searched !== undefined && log.termAt(this.#searched.index) !== this.#searched.term)
      [this.#searched, this.#found] = [undefined, 0];
    for (let next = Math.max(applied, this.#searched?.index ?? 0) + 1; next <= log.lastIndex; ) {
      const entries = log.read(next, log.lastIndex + 1, PIECE_BYTES);
      const last = entries.at(-1);
      if (last === undefined) throw new Error(`log entry ${next} is missing`);
      const change = entries.findLast((entry) => entry.type === "command" && changesTokens(entry.command));
      this.#found = change?.index ?? this.#found;
      this.#searched = { index: last.index, term: last.term };
      next = last.index + 1;
    }
    return this.#found > applied ? this.#found : 0;
  }
}

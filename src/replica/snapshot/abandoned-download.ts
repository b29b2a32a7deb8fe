/**
 * Deletes the rows of an interrupted snapshot download once nothing needs them, because they can be as large as
 * the database. A log that has grown shows that we no longer need a snapshot to catch up.
 */
import type { Store } from "../storage/store.ts";

export class AbandonedDownload {
  readonly #store: Store;
  /** Where the log ended at startup, or when we began to need a snapshot. Undefined if no rows can be left. */
  #logEnd: number | undefined;

  constructor(store: Store) {
    this.#store = store;
    this.#logEnd = store.log.lastIndex;
  }

  /** Called after every event. */
  update(isDownloading: boolean): void {
    const store = this.#store;
    const { lastIndex } = store.log;
    // A damaged replica keeps the rows for its next attempt at a repair.
    const isNeeded = isDownloading || store.damage.current !== undefined || store.differsAt !== undefined;
    if (isNeeded) this.#logEnd ??= lastIndex;
    if (isNeeded || this.#logEnd === undefined || lastIndex <= this.#logEnd) return;
    store.dropStaged();
    this.#logEnd = undefined;
  }
}

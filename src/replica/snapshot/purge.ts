/**
 * Removes this replica's copies of erased inputs when the state says so (`state-machine/state/erasures.ts`). Its progress is not
 * stored: after a start or a snapshot it looks again, and usually finds nothing.
 */
import type { Applier } from "../consensus/apply.ts";
import type { Store } from "../storage/store.ts";

/** One event rewrites about a megabyte. */
const SEGMENTS_AT_ONCE = 8;

export class Purge {
  readonly #store: Store;
  readonly #applier: Applier;
  readonly #checkpoint: () => boolean;
  readonly #downloading: () => boolean;
  /** Staged tables outlive purges up to this entry: after a start, their download may go on. */
  #stagedKeptThrough: number | undefined;
  /** For the records in use, this has the entry up to which the log is purged, and the segments that are left. */
  readonly #progress = new WeakMap<object, { readonly index: number; readonly segments: number[] }>();

  /** @param checkpoint writes a checkpoint, unless that has to wait */
  constructor(store: Store, applier: Applier, checkpoint: () => boolean, downloading: () => boolean) {
    this.#store = store;
    this.#applier = applier;
    this.#checkpoint = checkpoint;
    this.#downloading = downloading;
  }

  /**
   * Does the next part of a purge. Returns whether anything was written.
   *
   * @param isLast whether no timer runs, so that no event may follow
   */
  step(isLast: () => boolean): boolean {
    const store = this.#store;
    const { rowsWritten } = store;
    const index = this.#applier.stateMachine.erasures.purged_index;
    this.#stagedKeptThrough ??= index;
    // The tables that will replace this replica's need the entries after them.
    if (index === 0 || store.differsAt !== undefined) return false;
    if (index > this.#stagedKeptThrough && !this.#downloading()) {
      // This replica has caught up without them, so no later download would replace their rows.
      store.dropStaged();
      this.#stagedKeptThrough = index;
    }
    if (this.#progress.get(store.records)?.index !== index) {
      const through = store.log.endOfRow(index);
      const covered = through <= (store.checkpoint?.last.index ?? 0);
      if (!covered && (through > this.#applier.index || !this.#checkpoint())) return false;
      store.purgeLog(through);
      this.#progress.set(store.records, { index, segments: [...store.records.segments.unpurged] });
    }
    const segments = this.#progress.get(store.records)?.segments ?? [];
    if (segments.length > 0)
      store.purgeSegments(segments.splice(0, isLast() ? segments.length : SEGMENTS_AT_ONCE));
    return store.rowsWritten > rowsWritten;
  }
}

/**
 * Removes leftover copies of erased inputs from this replica's storage, when the state machine requests it
 * (see `state-machine/state/erasures.ts`). We record each finished purge, because repeating it would delay
 * every restart. The purge starts over if it is interrupted, or if a snapshot replaces the tables.
 */
import type { Applier } from "../consensus/apply.ts";
import type { Store } from "../storage/store.ts";

/** The number of segments to rewrite per event, which is about one megabyte. */
const SEGMENTS_PER_EVENT = 8;

export class Purge {
  readonly #store: Store;
  readonly #applier: Applier;
  readonly #checkpoint: () => boolean;
  readonly #downloading: () => boolean;
  /**
   * Purges up to this index don't delete a partially downloaded snapshot, because the download may resume
   * after a restart.
   */
  #stagedKeptThrough: number | undefined;
  /**
   * The purge's progress: the index up to which the log has been purged, and the remaining segments. It is
   * keyed by the record store, so that replacing the store resets the progress.
   */
  readonly #progress = new WeakMap<object, { readonly index: number; readonly segments: number[] }>();

  /** @param checkpoint Tries to write a checkpoint, and returns whether it did. */
  constructor(store: Store, applier: Applier, checkpoint: () => boolean, downloading: () => boolean) {
    this.#store = store;
    this.#applier = applier;
    this.#checkpoint = checkpoint;
    this.#downloading = downloading;
  }

  /**
   * Performs the next step of a purge. Returns whether anything was written.
   *
   * @param isLast Whether this may be the last event for a while, because no timer is running. If so, we
   *   finish the purge now.
   */
  step(isLast: () => boolean): boolean {
    const store = this.#store;
    const { rowsWritten } = store;
    const index = this.#applier.stateMachine.erasures.purged_index;
    this.#stagedKeptThrough ??= index;
    if (index > this.#stagedKeptThrough && !this.#downloading()) {
      // Delete any partially downloaded snapshot, which may contain erased inputs. We caught up without it,
      // so no later download is going to overwrite it.
      store.dropStaged();
      this.#stagedKeptThrough = index;
    }
    if (index <= store.purgedThrough) return false;
    if (this.#progress.get(store.records)?.index !== index) {
      const through = store.log.endOfRow(index);
      const covered = through <= store.checkpointIndex;
      if (!covered && (through > this.#applier.index || !this.#checkpoint())) return false;
      store.purgeLog(through);
      this.#progress.set(store.records, { index, segments: [...store.records.segments.unpurged] });
    }
    const segments = this.#progress.get(store.records)?.segments ?? [];
    if (segments.length > 0)
      store.purgeSegments(segments.splice(0, isLast() ? segments.length : SEGMENTS_PER_EVENT));
    if (segments.length === 0) store.markPurged(index);
    return store.rowsWritten > rowsWritten;
  }
}

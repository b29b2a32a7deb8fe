/**
 * Checkpoints: from time to time the changed records are written to their tables, with the position in the log, in one
 * transaction. They are frequent and therefore short. Log entries up to a checkpoint are deleted, except for the newest, which
 * followers may still need.
 */

import type { Configuration } from "../../config/configuration.ts";
import type { Raft } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { Applier } from "../consensus/apply.ts";
import { LOG_TAIL_BYTES_MAX, PENDING_BYTES_MAX, POSTPONED_BYTES_MAX } from "../limits.ts";
import type { Observation } from "../local-events.ts";
import type { Store } from "../storage/store.ts";
import { Purge } from "./purge.ts";
import { SnapshotSender } from "./snapshot-sender.ts";

/** A snapshot being sent postpones checkpoints up to this limit: writing more records at once would take too long. */
const POSTPONED_CHANGES_MAX = 20_000;
/** The most rows of the log that one event deletes. */
const COMPACTED_ROWS_MAX = 32;
/** A checkpoint that failed is repeated in so many parts, and so is each part that fails. */
const PIECES = 8;

export interface CheckpointsOptions {
  readonly store: Store;
  readonly raft: Raft<Command>;
  readonly applier: Applier;
  readonly configuration: Configuration;
  readonly now: () => number;
  readonly observe: (observation: Observation) => void;
  readonly log: (text: string) => void;
  /** How sending a snapshot to this peer has ended. */
  readonly sent: (peer: string, result: "delivered" | "failed") => void;
  /** Whether this replica is receiving a snapshot. */
  readonly downloading: () => boolean;
}

export class Checkpoints {
  readonly sender: SnapshotSender;
  readonly #options: CheckpointsOptions;
  readonly #purge: Purge;
  /** Deleted entries that were not reported yet. */
  #removed = 0;

  constructor(options: CheckpointsOptions) {
    this.#options = options;
    this.sender = new SnapshotSender(options.store, options.sent);
    const checkpoint = (): boolean => !this.sender.pinned(options.now()) && this.take();
    this.#purge = new Purge(options.store, options.applier, checkpoint, options.downloading);
  }

  /** The last entry in the newest checkpoint; 0 before the first. */
  get index(): number {
    return this.#options.store.checkpoint?.last.index ?? 0;
  }

  /** Writes a checkpoint or compacts the log if that is due. Called after every event. Returns whether anything was written. */
  update(): boolean {
    const { applier, configuration, now } = this.#options;
    const entries = applier.index - this.index;
    const { changes } = applier.stateMachine;
    const bytes = this.pendingBytes;
    const due =
      Math.max(changes, entries) >= configuration.checkpoint_entries ||
      bytes >= PENDING_BYTES_MAX ||
      applier.hasSkipped;
    const bearable =
      this.entriesSinceCheckpoint < configuration.max_log_entries &&
      changes < POSTPONED_CHANGES_MAX &&
      bytes < POSTPONED_BYTES_MAX;
    if (due && bearable && this.sender.pinned(now())) return false;
    const wrote = (due && this.take()) || this.#compactLog();
    return this.#purge.step(() => this.#options.raft.wakeAt === undefined) || wrote;
  }

  /** Writes a checkpoint in the middle of an event that applies many entries, if memory does not allow waiting for its end. */
  takeIfLarge(): boolean {
    const bytes = this.pendingBytes;
    if (bytes < PENDING_BYTES_MAX && !this.#options.applier.hasSkipped) return false;
    return (bytes >= POSTPONED_BYTES_MAX || !this.sender.pinned(this.#options.now())) && this.take();
  }

  /** Size of the entries that are applied and in no checkpoint, and of large records that they changed. */
  get pendingBytes(): number {
    const { store, applier } = this.#options;
    return store.log.bytesBetween(this.index, applier.index) + applier.stateMachine.changedBytes;
  }

  /** Entries that cannot be deleted, also those that are not applied. */
  get entriesSinceCheckpoint(): number {
    return this.#options.store.log.lastIndex - this.index;
  }

  /** Writes a checkpoint, unless no entry was applied since the last one. */
  take(): boolean {
    if (this.#options.applier.index === this.index) return false;
    try {
      this.#write();
    } catch (error) {
      this.#writeInPieces(error);
    }
    return true;
  }

  /**
   * Recovers from a checkpoint that failed: rebuilds the state from the checkpoint before it, and writes checkpoints after
   * fewer entries. Throws if that fails for a single entry.
   */
  #writeInPieces(error: unknown): void {
    const { applier, log } = this.#options;
    const last = applier.index;
    let failure = error;
    for (let size = last - this.index; size > 1; ) {
      size = Math.ceil(size / PIECES);
      log(`checkpoint: failed, will retry every ${size} entries: ${String(failure)}`);
      try {
        applier.replay(last, (index) => {
          if (index === last || index - this.index >= size) this.#write();
        });
        return;
      } catch (again) {
        failure = again;
      }
    }
    throw failure;
  }

  #write(): void {
    const { store, raft, applier } = this.#options;
    const { index } = applier;
    const snapshot = raft.describeSnapshot(index, store.handle(index));
    const { sender } = this;
    const changed = applier.stateMachine.takeChanges();
    sender.checkpointWritten();
    try {
      store.writeCheckpoint(
        snapshot,
        changed,
        sender.active ? (table, key, body) => sender.recordChanging(table, key, body) : undefined,
      );
    } catch (error) {
      // The changes that the receivers would get were rolled back.
      sender.abortAll();
      throw error;
    }
    raft.snapshotTaken(snapshot);
  }

  #compactLog(): boolean {
    const { store, observe } = this.#options;
    // The tables that will replace this replica's need the entries after them.
    if (store.differsAt !== undefined || !this.#worthCompacting) return false;
    this.#removed += store.compactLog(this.#lastCompactable, COMPACTED_ROWS_MAX);
    if (!this.#worthCompacting) {
      observe({ type: "log.compacted", entries_removed: this.#removed });
      this.#removed = 0;
    }
    return true;
  }

  /** The last entry that followers do not need. */
  get #lastCompactable(): number {
    const { store, configuration } = this.#options;
    const tail = Math.max(
      this.index - configuration.log_tail_entries,
      store.log.indexBefore(LOG_TAIL_BYTES_MAX),
    );
    return Math.min(tail, this.index);
  }

  /** Compaction waits until it frees enough rows, because each run writes one more row in `state`. */
  get #worthCompacting(): boolean {
    const { store, configuration } = this.#options;
    const rows = store.log.rowsThrough(this.#lastCompactable);
    if (rows >= COMPACTED_ROWS_MAX) return true;
    // Rows of large batches are few and hold much.
    const entries = this.#lastCompactable - store.log.firstIndex + 1;
    const bytes = store.log.bytesBetween(store.log.firstIndex - 1, this.#lastCompactable);
    return rows > 0 && (entries >= configuration.checkpoint_entries / 2 || bytes >= PENDING_BYTES_MAX);
  }
}

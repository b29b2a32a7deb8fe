/**
 * Linearizable reads without a log entry (§6.4): the leader notes its commit index, a majority confirms
 * that it still leads, and the read is granted at that index.
 *
 * A read is confirmed by a numbered round of messages that began after the read was asked, so a late
 * response to an earlier round cannot confirm it. One round is open at a time. Reads that arrive
 * meanwhile share the next one, which limits reads to one round of messages per round trip.
 *
 * A read that another replica asks for needs no round if the two are a majority. That replica was in the
 * leader's term after the read had begun, so no majority had elected a later leader by then.
 */
import type { LogIndex, Round } from "./messages.ts";
import type { ReadId, ReadResult } from "./raft.ts";

export class PendingReads {
  #open: { readonly ids: readonly ReadId[]; readonly index: LogIndex; readonly round: Round } | undefined;
  #waiting: ReadId[] = [];
  #granted: ReadResult[] = [];

  add(id: ReadId): void {
    this.#waiting.push(id);
  }

  /** Adds a read that is already confirmed and doesn't need a round. */
  addGranted(id: ReadId, index: LogIndex): void {
    this.#granted.push({ type: "granted", id, index });
  }

  get isEmpty(): boolean {
    return this.#open === undefined && this.#waiting.length + this.#granted.length === 0;
  }

  get needRound(): boolean {
    return this.#open === undefined && this.#waiting.length > 0;
  }

  /**
   * Starts a confirmation round for the waiting reads. `index` must cover every write acknowledged so far.
   */
  open(round: Round, index: LogIndex): void {
    this.#open = { ids: this.#waiting, index, round };
    this.#waiting = [];
  }

  /**
   * Returns the reads that need no round, and those of the open round if a majority has confirmed the round
   * and their index is committed. A new leader's index is not committed until its first entry is.
   */
  grant(confirmed: Round, commit: LogIndex): readonly ReadResult[] {
    const granted = this.#granted;
    this.#granted = [];
    const open = this.#open;
    if (open === undefined || confirmed < open.round || commit < open.index) return granted;
    this.#open = undefined;
    return [...granted, ...open.ids.map((id) => ({ type: "granted", id, index: open.index }) as const)];
  }

  /** Removes and returns all reads. */
  clear(): readonly ReadId[] {
    const ids = [...(this.#open?.ids ?? []), ...this.#waiting, ...this.#granted.map(({ id }) => id)];
    this.#open = undefined;
    this.#waiting = [];
    this.#granted = [];
    return ids;
  }
}

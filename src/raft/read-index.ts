/**
 * Implements linearizable reads without a log entry (§6.4). The leader records its commit index, confirms
 * with a quorum that it is still the leader, and then grants the read at that index.
 *
 * Confirmation uses a numbered round of messages that starts after the read arrives, so a late response to an
 * earlier round can't confirm it. Only one round is open at a time. Reads that arrive in the meantime share
 * the next round, so there is at most one round per network round trip.
 *
 * A read forwarded by another replica needs no round if that replica and the leader form a quorum. Both were
 * still in the leader's term after the read began, so no newer leader could have been elected by then.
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
   * Removes and returns the reads that can be granted. Reads that needed no round always qualify. Reads in
   * the open round qualify once a quorum has confirmed it and their read index is committed, which on a new
   * leader means waiting for its first entry to commit.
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

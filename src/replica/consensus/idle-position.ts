/**
 * Persists the log position at which this replica and its leader agreed to go idle.
 *
 * The platform evicts idle replicas from memory, so a new instance needs a way to tell a clean stop from a
 * crash. If its log still ends at this position, it stopped while idle. Otherwise it was interrupted while
 * active, or found no leader when it last woke, and it may be unhealthy.
 */
import type { LogPosition, Status, Term } from "../../raft/index.ts";
import type { Store, StoredIdlePosition } from "../storage/store.ts";

/**
 * The minimum time between attempts to rejoin, so that a replica that crashes on waking doesn't crash on
 * every health check.
 */
const RETRY_MS = 30_000;

export class IdlePosition {
  readonly #store: Store;
  #stored: StoredIdlePosition | undefined;

  constructor(store: Store) {
    this.#store = store;
    this.#stored = store.state("idle");
  }

  /** The stored index if it is known to be committed, and 0 otherwise. */
  get committed(): number {
    const stored = this.#stored;
    return stored?.tried_at === undefined && stored?.committed ? stored.index : 0;
  }

  /** Whether the log and term are unchanged since the cluster went idle. */
  matches({ term, lastLog }: { readonly term: Term; readonly lastLog: Pick<LogPosition, "index"> }): boolean {
    const stored = this.#stored;
    return stored?.tried_at === undefined && stored?.term === term && stored.index === lastLog.index;
  }

  /**
   * Stores the end of the log as the idle position, unless it is already stored or isn't committed. The
   * commit check is needed because a restarted replica starts out quiescent even if it has uncommitted
   * entries.
   */
  set(status: Status): void {
    const { term, lastLog, commit } = status;
    if (commit !== lastLog.index || (this.matches(status) && this.committed === commit)) return;
    this.#write({ term, index: lastLog.index, committed: true });
  }

  /** Invalidates the position when the replica has woken up and found no leader. */
  clear(status: Status, now: number): void {
    if (this.matches(status)) this.#recordAttempt(now);
  }

  /**
   * Returns whether it is time for another attempt to rejoin. The attempt is recorded first, because it may
   * crash this instance.
   */
  retry(now: number): boolean {
    // Use the absolute difference, in case the wall clock has been set back.
    if (Math.abs(now - (this.#stored?.tried_at ?? Number.NEGATIVE_INFINITY)) < RETRY_MS) return false;
    this.#recordAttempt(now);
    return true;
  }

  /**
   * Called while the replica has a leader. Clears the retry delay once the entire log is applied and ends in
   * the current term, which shows that the replica has rejoined.
   */
  hasLeader({ term, lastLog, applied }: Status): void {
    const tried = (this.#stored?.tried_at ?? 0) > 0;
    if (tried && lastLog.term === term && applied === lastLog.index) this.#write({ tried_at: 0 });
  }

  #recordAttempt(now: number): void {
    // This overwrites the position, which may be the only evidence that the last entries are committed.
    this.#store.keepCommitted(this.committed);
    this.#write({ tried_at: now });
  }

  #write(position: StoredIdlePosition): void {
    this.#stored = position;
    this.#store.setState("idle", position);
  }
}

/**
 * Where the log ended when this replica and its leader agreed that the group is idle. It is stored, because the platform
 * takes idle replicas out of memory: a new instance whose log still ends there knows that the group has been idle since. One
 * whose log does not was interrupted while the group was active, or found no leader when it woke. It may be unable to work.
 */
import type { LogPosition, Status, Term } from "../../raft/index.ts";
import type { Store, StoredIdlePosition } from "../storage/store.ts";

/** A replica that fails whenever it wakes must not do so at every health check. */
const RETRY_MS = 30_000;

export class IdlePosition {
  readonly #store: Store;
  #stored: StoredIdlePosition | undefined;

  constructor(store: Store) {
    this.#store = store;
    this.#stored = store.state("idle");
  }

  /** The stored position if it is certain that all entries up to it are committed, or else 0. */
  get committed(): number {
    const stored = this.#stored;
    return stored?.tried_at === undefined && stored?.committed ? stored.index : 0;
  }

  /** Whether no entry was written and no election held since the group became idle. */
  matches({ term, lastLog }: { readonly term: Term; readonly lastLog: Pick<LogPosition, "index"> }): boolean {
    const stored = this.#stored;
    return stored?.tried_at === undefined && stored?.term === term && stored.index === lastLog.index;
  }

  /**
   * Stores the end of the log, unless it is stored already or is not committed. The latter happens in a replica that was
   * restarted, which is quiescent too.
   */
  set(status: Status): void {
    const { term, lastLog, commit } = status;
    if (commit !== lastLog.index || (this.matches(status) && this.committed === commit)) return;
    this.#write({ term, index: lastLog.index, committed: true });
  }

  /** The group was woken and no leader was found. */
  clear(status: Status, now: number): void {
    if (this.matches(status)) this.#write({ tried_at: now });
  }

  /** Whether to try now to take part again. Stored first, because the attempt may end this instance. */
  retry(now: number): boolean {
    // The wall clock may have gone back since.
    if (Math.abs(now - (this.#stored?.tried_at ?? Number.NEGATIVE_INFINITY)) < RETRY_MS) return false;
    this.#write({ tried_at: now });
    return true;
  }

  /** The replica has a leader. An attempt has succeeded once the whole log is applied, with an entry of this term. */
  hasLeader({ term, lastLog, applied }: Status): void {
    const tried = (this.#stored?.tried_at ?? 0) > 0;
    if (tried && lastLog.term === term && applied === lastLog.index) this.#write({ tried_at: 0 });
  }

  #write(position: StoredIdlePosition): void {
    this.#stored = position;
    this.#store.setState("idle", position);
  }
}

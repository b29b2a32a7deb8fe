/**
 * Reads the changes in a host's `variables.json` that won't take effect until it restarts. `troika serve`
 * writes them to a file next to the tokens.
 */
import type { Directory } from "./token-directory.ts";

export const PENDING_FILE = "pending.json";
const FRESH_MS = 500;

export interface Pending {
  /** The settings whose value in `variables.json` differs from the running value. */
  readonly changed: readonly string[];
  /** Whether the edited file is invalid, so that a restart would fail. */
  readonly is_wrong?: boolean;
  /** Whether the edited file may retain tasks, events or inputs longer than the running process does. */
  readonly keeps_tasks?: boolean;
  readonly keeps_events?: boolean;
  readonly keeps_inputs?: boolean;
  /**
   * The TTLs in the edited file. A record's TTL can't change after it is written, so if these are longer than
   * the running values, we apply them without waiting for a restart.
   */
  readonly operation_ttl_ms?: number;
  readonly file_hold_ms?: number;
}

export const NOTHING_PENDING: Pending = { changed: [] };

export class PendingSettings {
  /** The result of the last {@link read}. */
  last = NOTHING_PENDING;
  readonly #directory: Directory;
  #readAt = Number.NEGATIVE_INFINITY;

  constructor(directory: object) {
    this.#directory = directory as Directory;
  }

  /**
   * Returns the pending changes, which are cached briefly. Never rejects: on failure, it returns the previous
   * result.
   */
  async read(): Promise<Pending> {
    const at = Date.now();
    // Use the absolute difference, in case the clock was set back.
    if (Math.abs(at - this.#readAt) <= FRESH_MS) return this.last;
    try {
      const response = await this.#directory.fetch(`http://folder/${PENDING_FILE}`);
      const text = await response.text();
      if (response.ok) this.last = JSON.parse(text);
      this.#readAt = at;
    } catch {
      // The next call tries again.
    }
    return this.last;
  }
}

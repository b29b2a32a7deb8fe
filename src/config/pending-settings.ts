/** What a host's `variables.json` says, and its process does not do until a restart. `serve` writes this beside the tokens. */
import type { Folder } from "./token-folder.ts";

export const PENDING_FILE = "pending.json";
const FRESH_MS = 500;

export interface Pending {
  /** The names of the variables that have another value in the file. */
  readonly changed: readonly string[];
  /** The host could not start with the file. */
  readonly is_wrong?: boolean;
  /** The file keeps these longer than the process does, or may do so. */
  readonly keeps_tasks?: boolean;
  readonly keeps_events?: boolean;
  readonly keeps_inputs?: boolean;
  /** The values of the file. A record gets its lifetime when it is written, so it gets the longer one. */
  readonly operation_ttl_ms?: number;
  readonly file_hold_ms?: number;
}

export const NOTHING_PENDING: Pending = { changed: [] };

export class PendingSettings {
  /** The result of the last {@link read}. */
  last = NOTHING_PENDING;
  readonly #folder: Folder;
  #readAt = Number.NEGATIVE_INFINITY;

  constructor(folder: object) {
    this.#folder = folder as Folder;
  }

  /** Never rejects. */
  async read(): Promise<Pending> {
    const at = Date.now();
    // The clock can also be set back.
    if (Math.abs(at - this.#readAt) <= FRESH_MS) return this.last;
    try {
      const response = await this.#folder.fetch(`http://folder/${PENDING_FILE}`);
      const text = await response.text();
      if (response.ok) this.last = JSON.parse(text);
      this.#readAt = at;
    } catch {
      // The next call tries again.
    }
    return this.last;
  }
}

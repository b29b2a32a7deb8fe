/** The token table, which is held entirely in memory. Every router caches a copy. */

import type { TokenRecord } from "../token-records.ts";

interface TokenStore {
  put(table: "tokens", key: string, record: TokenRecord): void;
  delete(table: "tokens", key: string): void;
}

/** Returns a record's size in bytes, which equals its JSON length because records are ASCII. */
export function bytesOfToken(record: TokenRecord): number {
  return JSON.stringify(record).length;
}

export class TokenRegistry {
  readonly #store: TokenStore;
  readonly #records = new Map<string, TokenRecord>();
  #index = 0;
  #bytes = 0;
  /** The cached value of `nextExpiry`, or null if it must be recomputed. */
  #nextExpiry: number | undefined | null = null;

  constructor(store: TokenStore, records: Iterable<readonly [string, TokenRecord]>) {
    this.#store = store;
    for (const [, record] of records) this.#add(record);
  }

  /**
   * The log index of the latest change, or 0 if the table is empty. This covers deletions too, because an
   * entry that deletes a record always writes another.
   */
  get index(): number {
    return this.#index;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** When the next secret expires. */
  get nextExpiry(): number | undefined {
    if (this.#nextExpiry !== null) return this.#nextExpiry;
    let first: number | undefined;
    for (const { ended, expires_at } of this.#records.values())
      if (!ended && expires_at !== undefined) first = Math.min(first ?? expires_at, expires_at);
    this.#nextExpiry = first;
    return first;
  }

  get(sha256: string): TokenRecord | undefined {
    return this.#records.get(sha256);
  }

  /** Returns all records, least recently changed first. The order is the same on every replica. */
  all(): readonly TokenRecord[] {
    return [...this.#records.values()].sort(
      (a, b) => a.log_index - b.log_index || (a.sha256 < b.sha256 ? -1 : 1),
    );
  }

  put(record: TokenRecord): void {
    this.#remove(record.sha256);
    this.#add(record);
    this.#store.put("tokens", record.sha256, record);
  }

  delete(sha256: string): void {
    this.#remove(sha256);
    this.#store.delete("tokens", sha256);
  }

  #add(record: TokenRecord): void {
    this.#records.set(record.sha256, record);
    this.#index = Math.max(this.#index, record.log_index);
    this.#bytes += bytesOfToken(record);
    this.#nextExpiry = null;
  }

  #remove(sha256: string): void {
    const before = this.#records.get(sha256);
    if (before !== undefined) this.#bytes -= bytesOfToken(before);
    this.#records.delete(sha256);
  }
}

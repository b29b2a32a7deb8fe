/** The table of tokens, all of it in memory. Every router keeps a copy of it. */

import type { TokenRecord } from "../token-records.ts";

interface TokenStore {
  put(table: "tokens", key: string, record: TokenRecord): void;
  delete(table: "tokens", key: string): void;
}

/** Records are ASCII, so characters are bytes. */
export function bytesOfToken(record: TokenRecord): number {
  return JSON.stringify(record).length;
}

export class TokenRegister {
  readonly #store: TokenStore;
  readonly #records = new Map<string, TokenRecord>();
  #index = 0;
  #bytes = 0;
  /** Null after a change, until it is needed again. */
  #nextExpiry: number | undefined | null = null;

  constructor(store: TokenStore, records: Iterable<readonly [string, TokenRecord]>) {
    this.#store = store;
    for (const [, record] of records) this.#add(record);
  }

  /** Log index of the last change; 0 while the table is empty. A record is deleted only by an entry that writes another. */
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

  /** In the order of their last changes, which is the same on all replicas. */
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

/**
 * A ring buffer that packs 64 entries into each record (a "bucket") to save rows. It is limited by age and
 * entry count, and drops the oldest entries a bucket at a time. A large entry can be given its own bucket,
 * because every append rewrites the entire bucket.
 */

import type { Records, RecordTypes, Table } from "../record-store.ts";
import type { BucketRecord, Instant, RingPosition } from "../records.ts";
import { firstMatch } from "./binary-search.ts";

export const BUCKET_ENTRIES = 64;

export interface BucketStore<Entry> {
  get(key: string): BucketRecord<Entry> | undefined;
  put(key: string, bucket: BucketRecord<Entry>): void;
  delete(key: string): void;
  /** Throws because a bucket or one of its entries is missing. */
  throwMissing(message: string): never;
}

export class Ring<Entry> {
  readonly #store: BucketStore<Entry>;
  readonly #entriesMax: number;
  #oldest: number;
  #next: number;
  /** How many ordinals in the retained range have no entry. */
  #unused: number;
  /** Cache of the oldest bucket and of the one that was read last. */
  readonly #read = new Map<
    "any" | "oldest",
    { readonly number: number; readonly bucket: BucketRecord<Entry> }
  >();

  constructor(store: BucketStore<Entry>, entriesMax: number, position: RingPosition) {
    this.#store = store;
    this.#entriesMax = entriesMax;
    this.#oldest = position.oldest;
    this.#next = position.next;
    this.#unused = position.unused ?? 0;
  }

  get position(): RingPosition {
    const position = { oldest: this.#oldest, next: this.#next };
    return this.#unused === 0 ? position : { ...position, unused: this.#unused };
  }

  /**
   * Appends an entry and returns its ordinal.
   *
   * @param time The entry's timestamp or expiry. A bucket uses the latest time among its entries.
   * @param alone Whether to give the entry its own bucket.
   */
  append(entry: Entry, time: Instant, alone = false): number {
    if (alone) this.#closeBucket();
    const ordinal = this.#next;
    const number = Math.floor(this.#next / BUCKET_ENTRIES);
    const key = String(number);
    // The first entry of a bucket starts a new record, so there is nothing to read.
    const open = this.#next % BUCKET_ENTRIES === 0 ? undefined : this.#store.get(key);
    for (const [role, known] of this.#read) if (known.number === number) this.#read.delete(role);
    this.#store.put(key, {
      v: 1,
      time: Math.max(time, open?.time ?? time),
      // A spread would allocate spare capacity, which makes each copy several times as large.
      entries: (open?.entries ?? []).concat([entry]),
    });
    this.#next++;
    if (alone) this.#closeBucket();
    return ordinal;
  }

  #closeBucket(): void {
    const closed = Math.ceil(this.#next / BUCKET_ENTRIES) * BUCKET_ENTRIES;
    this.#unused += closed - this.#next;
    this.#next = closed;
  }

  /** Ordinal of the entry at position `nth` of a bucket. */
  static ordinal(bucket: string, nth: number): number {
    return Number(bucket) * BUCKET_ENTRIES + nth;
  }

  /**
   * The range of retained ordinals, with `to` exclusive. It can contain gaps if entries were given their own
   * buckets.
   */
  get kept(): readonly [from: number, to: number] {
    return [Math.min(this.#oldest * BUCKET_ENTRIES, this.#next), this.#next];
  }

  /** The time of the oldest bucket if the ring is at its entry limit, or undefined otherwise. */
  get oldestTimeIfFull(): Instant | undefined {
    const kept = this.#next - this.#oldest * BUCKET_ENTRIES - this.#unused;
    if (kept + BUCKET_ENTRIES <= this.#entriesMax) return undefined;
    return this.#bucket(this.#oldest, "oldest").time;
  }

  entry(ordinal: number): Entry {
    const entry = this.#bucket(Math.floor(ordinal / BUCKET_ENTRIES), "any").entries[ordinal % BUCKET_ENTRIES];
    if (entry !== undefined) return entry;
    return this.#store.throwMissing(`ring: entry ${ordinal} is missing, next entry is ${this.#next}`);
  }

  /**
   * The first ordinal whose entry `matches`, or the next ordinal if none does. All later entries must match
   * too.
   */
  search(matches: (entry: Entry) => boolean): number {
    return firstMatch(...this.kept, (ordinal) => matches(this.entry(ordinal)));
  }

  /** Whether the oldest bucket is older than `horizon`, or the ring exceeds its entry limit. */
  hasExpired(horizon: Instant): boolean {
    if (this.#oldest * BUCKET_ENTRIES >= this.#next) return false;
    const kept = this.#next - this.#oldest * BUCKET_ENTRIES - this.#unused;
    return this.#bucket(this.#oldest, "oldest").time < horizon || kept > this.#entriesMax;
  }

  /** Deletes up to `bucketsMax` buckets, oldest first, for as long as {@link hasExpired} holds. */
  expire(horizon: Instant, dropped: (entry: Entry) => void, bucketsMax = Number.POSITIVE_INFINITY): void {
    for (let buckets = 0; buckets < bucketsMax && this.hasExpired(horizon); buckets++) {
      const bucket = this.#bucket(this.#oldest, "oldest");
      for (const entry of bucket.entries) dropped(entry);
      this.#store.delete(String(this.#oldest));
      this.#oldest++;
      if (this.#oldest * BUCKET_ENTRIES <= this.#next) this.#unused -= BUCKET_ENTRIES - bucket.entries.length;
      // If the deleted bucket wasn't full, skip its remaining ordinals, so that its number is never reused.
      this.#next = Math.max(this.#next, this.#oldest * BUCKET_ENTRIES);
    }
  }

  #bucket(number: number, role: "any" | "oldest"): BucketRecord<Entry> {
    const known = this.#read.get(role);
    if (known?.number === number) return known.bucket;
    const bucket =
      this.#store.get(String(number)) ??
      this.#store.throwMissing(`ring: bucket ${number} is missing, next entry is ${this.#next}`);
    this.#read.set(role, { number, bucket });
    return bucket;
  }
}

export interface BucketRecords extends Pick<Records, "get" | "put" | "delete"> {
  throwMissing(table: Table, message: string): never;
}

type BucketTable = "commands" | "ended" | "graph_steps" | "key_order" | "operation_order" | "system_events";
type EntryOf<T extends BucketTable> = RecordTypes[T] extends BucketRecord<infer Entry> ? Entry : never;

/**
 * Returns a store that keeps buckets as records in a table.
 *
 * @param first An offset for bucket numbers, so that several queues can share one table.
 */
export function bucketsOf<T extends BucketTable>(
  records: BucketRecords,
  table: T,
  first = 0,
): BucketStore<EntryOf<T>> {
  const tableKey = first === 0 ? (key: string) => key : (key: string) => String(first + Number(key));
  return {
    get: (key) => records.get(table, tableKey(key)) as BucketRecord<EntryOf<T>> | undefined,
    put: (key, bucket) => records.put(table, tableKey(key), bucket as unknown as RecordTypes[T]),
    delete: (key) => records.delete(table, tableKey(key)),
    throwMissing: (message) => records.throwMissing(table, message),
  };
}

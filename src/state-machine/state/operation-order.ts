/**
 * The order of operations in the log, for listing them and for deleting expired ones.
 *
 * Since version 4 of the rules there is one queue for each doubling of the lifetime, so that an operation with a lifetime of
 * years does not delay the deletion of later ones. Within a queue, lifetimes differ by less than a factor of two, so each
 * operation is deleted before twice its lifetime has passed. Earlier rules used one ring log for all operations. Its entries are
 * moved into the queues in small steps, by the commands that follow.
 */
import type { Instant, MetaRecord, OperationEntry, OperationRecord, RingPosition } from "../records.ts";
import { BucketQueue } from "./bucket-queue.ts";
import { NO_RING } from "./meta.ts";
import { BUCKET_ENTRIES, bucketsOf } from "./ring-log.ts";
import type { State } from "./state.ts";

export interface OperationOrder {
  /** Number of entries, including stale and expired ones. */
  readonly count: number;
  /** Log index of the newest entry; 0 if there is none. */
  readonly last_index: number;
  readonly stored: Pick<MetaRecord, "operation_order" | "operation_queues">;
  append(entry: OperationEntry, expires_at: Instant): void;
  /** The entries after a log index, in log order, read lazily. */
  after(log_index: number): Iterable<OperationEntry>;
  /** Removes expired entries. @param forget called with the operation of each entry that is not stale */
  expire(forget: (record: OperationRecord) => void): void;
}

/** The operation of an entry; undefined if it was deleted or its id was used again. */
export function operationOf(
  state: State,
  { operation_id, log_index }: OperationEntry,
): OperationRecord | undefined {
  const record = state.get("operations", operation_id);
  return record?.log_index === log_index ? record : undefined;
}

/** Limits for the entries that one command moves or deletes. After a long pause, many can be due. */
const ENTRIES_AT_ONCE = 500;
const BYTES_AT_ONCE = 4 * 1024 * 1024;
/** The queue with the entries of the earlier rules. */
const UNSORTED = 0;
/** Size of the range of bucket numbers that each queue has. */
const QUEUE_BUCKETS = 2 ** 40;

export class QueueOrder implements OperationOrder {
  readonly #state: State;
  /** Queue 0 has the entries of the earlier rules; queue `n` has lifetimes from 2^(n-2) to 2^(n-1) seconds. */
  readonly #queues: (BucketQueue<OperationEntry> | undefined)[] = [];

  constructor(state: State, positions: Readonly<Record<string, RingPosition>>) {
    this.#state = state;
    for (const [name, position] of Object.entries(positions)) this.#open(Number(name), position);
  }

  /** Takes over the entries of the ring log that earlier rules wrote. */
  static after(state: State, { oldest, next }: RingPosition): QueueOrder {
    const first = Math.min(oldest * BUCKET_ENTRIES, next);
    return new QueueOrder(state, first === next ? {} : { [UNSORTED]: { oldest: first, next } });
  }

  get count(): number {
    return this.#all.reduce((count, { position: { oldest, next } }) => count + next - oldest, 0);
  }

  get last_index(): number {
    return this.#all.reduce((last, queue) => Math.max(last, queue.last?.log_index ?? 0), 0);
  }

  get stored() {
    const positions = this.#queues.flatMap((queue, n) => (queue === undefined ? [] : [[n, queue.position]]));
    return { operation_order: NO_RING, operation_queues: Object.fromEntries(positions) };
  }

  append(entry: OperationEntry, expires_at: Instant): void {
    // Every queue must be in log order, so new entries wait until all old ones were moved.
    const n = this.#queues[UNSORTED] === undefined ? queueFor(expires_at - this.#state.now) : UNSORTED;
    this.#append(n, { ...entry, expires_at });
  }

  *after(log_index: number): Iterable<OperationEntry> {
    const readers = this.#all.map((queue) =>
      queue.from((entry) => entry.log_index > log_index)[Symbol.iterator](),
    );
    const heads = readers.map((reader) => reader.next());
    for (;;) {
      const indexes = heads.map(({ done, value }) =>
        done === true ? Number.POSITIVE_INFINITY : value.log_index,
      );
      const first = indexes.indexOf(Math.min(...indexes));
      const [reader, head] = [readers[first], heads[first]];
      if (reader === undefined || head === undefined || head.done === true) return;
      yield head.value;
      heads[first] = reader.next();
    }
  }

  expire(forget: (record: OperationRecord) => void): void {
    const left = { entries: ENTRIES_AT_ONCE, bytes: BYTES_AT_ONCE };
    for (let n = 0; n < this.#queues.length; n++) {
      const queue = this.#queues[n];
      if (queue === undefined) continue;
      while (this.#isDue(n, queue.first)) {
        if (left.entries <= 0 || left.bytes <= 0) return;
        const record = this.#takeFirst(queue);
        left.entries--;
        left.bytes -= record?.payload_bytes ?? 0;
        if (record !== undefined && record.expires_at <= this.#state.now) forget(record);
        else if (record !== undefined) this.#sort(record);
      }
      if (queue.first !== undefined) continue;
      queue.close();
      this.#queues[n] = undefined;
    }
  }

  #isDue(n: number, first: OperationEntry | undefined): boolean {
    if (first === undefined || n === UNSORTED) return first !== undefined;
    return (first.expires_at ?? 0) <= this.#state.now;
  }

  #takeFirst(queue: BucketQueue<OperationEntry>): OperationRecord | undefined {
    const { first } = queue;
    queue.dropFirst();
    return first && operationOf(this.#state, first);
  }

  #sort({ operation_id, log_index, expires_at }: OperationRecord): void {
    this.#append(queueFor(expires_at - this.#state.now), { operation_id, log_index, expires_at });
  }

  get #all(): readonly BucketQueue<OperationEntry>[] {
    return this.#queues.filter((queue) => queue !== undefined);
  }

  #append(n: number, entry: OperationEntry): void {
    const queue = this.#queues[n] ?? this.#open(n, NO_RING);
    queue.append(entry, entry.expires_at ?? 0);
  }

  #open(n: number, position: RingPosition): BucketQueue<OperationEntry> {
    const queue = new BucketQueue(bucketsOf(this.#state, "operation_order", n * QUEUE_BUCKETS), position);
    this.#queues[n] = queue;
    return queue;
  }
}

/** Counts bits, because `Math.log2` may give different results on different platforms. */
function queueFor(lifetime_ms: number): number {
  const seconds = Math.min(Math.max(0, Math.floor(lifetime_ms / 1_000)), 2 ** 32 - 1);
  return 33 - Math.clz32(seconds);
}

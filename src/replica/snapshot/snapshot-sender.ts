/**
 * Serves snapshots directly from the current tables, without copying them.
 *
 * The receiver downloads the records in chunks, in row key order, while we keep writing checkpoints. Any
 * record that changes after it was sent is sent again. Finally, the receiver "pins" the tables, which
 * postpones checkpoints while it fetches the last changes and the live records. That leaves it with one
 * consistent checkpoint. We maintain a running row count and digest, which the receiver verifies at the end.
 *
 * That digest covers only the rows that we find. So that a row which our disk has lost doesn't vanish from the
 * receiver too, we recount the tables before we grant a pin.
 */
import type { SnapshotDescriptor } from "../../raft/index.ts";
import { ROW_BYTES_MAX } from "../limits.ts";
import type { StoredTable } from "../storage/record-kinds.ts";
import type { Recount } from "../storage/recount.ts";
import { rowKey } from "../storage/row-keys.ts";
import type { Store } from "../storage/store.ts";
import {
  FIRST_POSITION,
  isAfter,
  positionOf,
  type RecordPosition,
  type TableRow,
} from "../storage/table-set.ts";
import { NO_ROWS, plus, type Totals } from "../storage/totals.ts";
import { type RowsCheck, RowsDigest } from "./row-digest.ts";

export type TransferStep =
  | {
      readonly type: "records";
      readonly after: RecordPosition;
      /**
       * A digest of the rows that the receiver already has from an earlier download. We skip them if ours
       * match.
       */
      readonly held?: RowsCheck & { readonly through: RecordPosition };
    }
  /** Requests the records that checkpoints have changed since they were sent. */
  | { readonly type: "changes" }
  /** Like `changes`, but also continues the recount, and pins the tables once both are done. */
  | { readonly type: "pin" }
  | { readonly type: "live"; readonly after: number }
  | { readonly type: "arrivals"; readonly after: number }
  | { readonly type: "end"; readonly result: "delivered" | "failed" };

export interface TransferRequest {
  /** The id of the download, which the receiver chooses. */
  readonly transfer: string;
  /**
   * The request's sequence number. A retry with the same number gets the same response, in case the first one
   * was lost.
   */
  readonly nth: number;
  readonly step: TransferStep;
}

export type TransferResponse =
  | {
      readonly type: "rows";
      readonly rows: readonly TableRow[];
      /** Whether this step has no more rows to send. */
      readonly done: boolean;
      /** Set if the receiver's `held` rows match ours. */
      readonly same?: true;
      /** Set if we store totals, which means that the upgrade is finalized and the receiver may do so too. */
      readonly totals?: true;
      /** The checkpoint that the pinned tables represent. Returned by `pin` once no changes remain. */
      readonly snapshot?: SnapshotDescriptor;
      /**
       * The digest of all rows of the requested kind (records, live rows or arrivals). Included only in the
       * final response for that kind.
       */
      readonly check?: RowsCheck;
    }
  /**
   * `unknown` means that the download must start over. `moved` means that the tables have changed, so the
   * receiver must pin them again.
   */
  | { readonly type: "unknown" | "moved" };

const CHUNK_CHARACTERS = 256 * 1024;
/** The maximum size of a response. A chunk can exceed its target size by one row. */
export const RESPONSE_CHARACTERS_MAX = CHUNK_CHARACTERS + ROW_BYTES_MAX;
const CHANGES_PER_CHUNK = 1_000;
/** A receiver that falls this many changes behind is too slow, and has to start over. */
const CHANGES_MAX = 20_000;
/**
 * How long the tables stay pinned after each request. Each request renews the pin, because a large backlog
 * could exceed any fixed limit.
 */
const PINNED_MS = 10_000;
const TRANSFER_TIMEOUT_MS = 30_000;
/** An offer is reported as failed if the receiver makes no request for this long. */
const OFFER_TIMEOUT_MS = 1_000;

interface Transfer {
  readonly id: string;
  readonly changes: Map<string, readonly [table: StoredTable, key: string]>;
  /**
   * The position up to which records have been sent or queued in `changes`. Undefined once we have reached
   * the end.
   */
  after: RecordPosition | undefined;
  /** The digest of our current records up to `after`. */
  readonly records: RowsDigest;
  /** Digest of the live rows or arrivals sent so far. */
  numbered: RowsDigest;
  /** The totals of the same rows. */
  numberedTotals: Totals;
  /** Starts once all records have been sent, because a recount vouches only for earlier reads. */
  recount: Recount | undefined;
  askedAt: number;
  pinnedAt: number | undefined;
  /** The last request's number and response, cached for retries. */
  answered: { readonly nth: number; readonly answer: TransferResponse } | undefined;
}

export class SnapshotSender {
  readonly #store: Store;
  readonly #onFinished: (peer: string, result: "delivered" | "failed") => void;
  readonly #transfers = new Map<string, Transfer>();
  /** Peers that were offered a snapshot, and when each last requested a part of it. */
  readonly #offered = new Map<string, number>();

  constructor(store: Store, ended: (peer: string, result: "delivered" | "failed") => void) {
    this.#store = store;
    this.#onFinished = ended;
  }

  /** Whether a receiver has pinned the tables, so that checkpoints should wait. */
  pinned(now: number): boolean {
    this.#dropStale(now);
    for (const { pinnedAt } of this.#transfers.values()) {
      if (pinnedAt !== undefined && now - pinnedAt < PINNED_MS) return true;
    }
    return false;
  }

  offered(peer: string, now: number): void {
    this.#offered.set(peer, now);
  }

  /**
   * Reports offers as failed if the receiver isn't downloading. The Raft core then offers again, which
   * doesn't interrupt a receiver that is merely slow.
   */
  endStaleOffers(now: number): void {
    // An abandoned download must not keep the cluster awake.
    this.#dropStale(now);
    for (const [peer, heardAt] of this.#offered)
      if (now - heardAt > OFFER_TIMEOUT_MS) this.#endOffer(peer, "failed");
  }

  /** Whether a snapshot is being sent. */
  get active(): boolean {
    return this.#transfers.size > 0;
  }

  /** Updates the transfers in progress before a checkpoint writes or deletes a record. */
  recordChanging(table: StoredTable, key: string, body: string | null): void {
    const place = rowKey(table, key);
    for (const [peer, transfer] of this.#transfers) {
      // The download hasn't reached this record yet, so it will pick up the new version anyway.
      if (transfer.after !== undefined && isAfter([table, place], transfer.after)) continue;
      const before = this.#store.records.tableSet.record(table, key);
      if (before !== undefined) transfer.records.remove(["records", table, key, before]);
      if (body !== null) transfer.records.add(["records", table, key, body]);
      transfer.changes.set(`${table}\n${key}`, [table, key]);
      if (transfer.changes.size > CHANGES_MAX) this.#transfers.delete(peer);
    }
  }

  /** Invalidates all pins, so that receivers have to pin the tables again. */
  checkpointWritten(): void {
    for (const transfer of this.#transfers.values()) transfer.pinnedAt = undefined;
  }

  /** Drops all transfers, so that receivers have to start over. */
  abortAll(): void {
    this.#transfers.clear();
  }

  answer(peer: string, { transfer: id, nth, step }: TransferRequest, now: number): TransferResponse {
    this.#dropStale(now);
    let transfer = this.#transfers.get(peer);
    if (transfer?.id !== id) {
      const begins = step.type === "records" && step.after[0] === "";
      if (!begins) return { type: "unknown" };
      transfer = newTransfer(id, now);
      this.#transfers.set(peer, transfer);
    }
    transfer.askedAt = now;
    if (this.#offered.has(peer)) this.#offered.set(peer, now);
    const { answered } = transfer;
    if (answered !== undefined && nth <= answered.nth) {
      return nth === answered.nth ? answered.answer : { type: "unknown" };
    }
    const response = this.#read(peer, () => this.#handleStep(peer, transfer, step, now));
    if (response === undefined) return { type: "unknown" };
    transfer.answered = { nth, answer: response };
    return response;
  }

  /**
   * Performs an extra step of the recount that a `pin` request is waiting for. Returns whether another step should
   * precede the response, which isn't the case once there are enough changes to fill it.
   */
  continueRecount(peer: string, { transfer: id }: TransferRequest): boolean {
    const transfer = this.#transfers.get(peer);
    if (transfer?.id !== id || transfer.changes.size >= CHANGES_PER_CHUNK) return false;
    return this.#read(peer, () => this.#recount(transfer)) === false;
  }

  /** Runs `work` for a peer's transfer. After a storage error, drops the transfer and returns undefined. */
  #read<Result>(peer: string, work: () => Result): Result | undefined {
    try {
      return this.#store.errors.tolerated(work);
    } catch (error) {
      if (!(error instanceof Error && this.#store.errors.includes(error))) throw error;
      // A failed read has changed nothing but this transfer.
      this.#transfers.delete(peer);
      return undefined;
    }
  }

  #handleStep(peer: string, transfer: Transfer, step: TransferStep, now: number): TransferResponse {
    switch (step.type) {
      case "records":
        return { ...this.#records(transfer, step), ...(this.#store.storesTotals && { totals: true }) };
      case "changes":
      case "pin": {
        const rows = this.#changes(transfer);
        const done = (step.type === "changes" || this.#recount(transfer)) && transfer.changes.size === 0;
        const { checkpoint } = this.#store;
        if (step.type === "changes" || !done || checkpoint === undefined) return { type: "rows", rows, done };
        transfer.pinnedAt = now;
        return { type: "rows", rows, done, snapshot: checkpoint, check: transfer.records.check };
      }
      case "live":
      case "arrivals":
        if (transfer.pinnedAt === undefined) return { type: "moved" };
        transfer.pinnedAt = now;
        return this.#numbered(transfer, step);
      case "end":
        this.#transfers.delete(peer);
        this.#endOffer(peer, step.result);
        return { type: "rows", rows: [], done: true };
    }
  }

  /** Performs the next step of a transfer's recount, and returns whether it has finished. */
  #recount(transfer: Transfer): boolean {
    // These two tables are sent later, and are counted as we send them.
    transfer.recount ??= this.#store.records.tableSet.recount(
      (kind) => kind !== "live" && kind !== "arrivals",
    );
    return transfer.recount.step();
  }

  #numbered(
    transfer: Transfer,
    { type, after }: Extract<TransferStep, { readonly type: "live" | "arrivals" }>,
  ): TransferResponse {
    const { tableSet } = this.#store.records;
    if (after === 0) [transfer.numbered, transfer.numberedTotals] = [new RowsDigest(), NO_ROWS];
    const { rows, totals } = tableSet.numberedAfter(type, after, CHUNK_CHARACTERS);
    transfer.numbered.merge(RowsDigest.of(rows));
    transfer.numberedTotals = plus(transfer.numberedTotals, totals);
    if (rows.length > 0) return { type: "rows", rows, done: false };
    // A purge rewrites segments even while the tables are pinned.
    if (!tableSet.isAllOf(type, transfer.numberedTotals)) return { type: "moved" };
    return { type: "rows", rows, done: true, check: transfer.numbered.check };
  }

  #records(
    transfer: Transfer,
    { after, held }: Extract<TransferStep, { readonly type: "records" }>,
  ): Extract<TransferResponse, { readonly type: "rows" }> {
    const { tableSet } = this.#store.records;
    const rows = tableSet.recordsAfter(after, CHUNK_CHARACTERS);
    if (held !== undefined) {
      const theirs = rows.filter((row) => !isAfter(positionOf(row), held.through));
      const digest = RowsDigest.of(theirs);
      // Skip the rows that the receiver already has, if they match ours. If our chunk covers only some of
      // them, the digests differ, and we just send the chunk.
      if (digest.equals(held)) {
        transfer.records.merge(digest);
        transfer.after = held.through;
        return { type: "rows", rows: [], done: false, same: true };
      }
    }
    transfer.records.merge(RowsDigest.of(rows));
    const last = rows.at(-1);
    transfer.after = last && positionOf(last);
    return { type: "rows", rows, done: last === undefined };
  }

  #endOffer(peer: string, result: "delivered" | "failed"): void {
    this.#offered.delete(peer);
    this.#onFinished(peer, result);
  }

  #changes({ changes }: Transfer): readonly TableRow[] {
    const { tableSet } = this.#store.records;
    const rows: TableRow[] = [];
    let characters = 0;
    for (const [id, [table, key]] of changes) {
      if (rows.length >= CHANGES_PER_CHUNK || characters > CHUNK_CHARACTERS) break;
      const body = tableSet.record(table, key) ?? null;
      rows.push(["records", table, key, body]);
      characters += body?.length ?? 0;
      changes.delete(id);
    }
    return rows;
  }

  #dropStale(now: number): void {
    for (const [peer, { askedAt }] of this.#transfers) {
      if (now - askedAt > TRANSFER_TIMEOUT_MS) this.#transfers.delete(peer);
    }
  }
}

function newTransfer(id: string, now: number): Transfer {
  return {
    id,
    changes: new Map(),
    after: FIRST_POSITION,
    records: new RowsDigest(),
    numbered: new RowsDigest(),
    numberedTotals: NO_ROWS,
    recount: undefined,
    askedAt: now,
    pinnedAt: undefined,
    answered: undefined,
  };
}

/**
 * Sends a snapshot without a copy of the tables: another replica downloads them in chunks, in the order of their row keys, while
 * checkpoints go on. Records that a checkpoint changes are sent again. At the end the receiver pins the tables: checkpoints wait
 * while it downloads the last changes and the live records, and then it has a whole checkpoint. The number and the digest of the
 * rows are updated with every change, and the receiver compares them at the end.
 */
import type { SnapshotDescriptor } from "../../raft/index.ts";
import { ROW_BYTES_MAX } from "../limits.ts";
import type { StoredTable } from "../storage/record-kinds.ts";
import { rowKey } from "../storage/row-keys.ts";
import type { Store } from "../storage/store.ts";
import {
  FIRST_POSITION,
  isAfter,
  positionOf,
  type RecordPosition,
  type TableRow,
} from "../storage/table-set.ts";
import { type RowsCheck, RowsDigest } from "./row-digest.ts";

export type TransferStep =
  | {
      readonly type: "records";
      readonly after: RecordPosition;
      /** Rows that the receiver has from an earlier download. They are not sent again if they are the same here. */
      readonly held?: RowsCheck & { readonly through: RecordPosition };
    }
  /** Records that checkpoints have changed since the last request. */
  | { readonly type: "changes" }
  /** Asks for the changes too, and makes checkpoints wait from now on. */
  | { readonly type: "pin" }
  | { readonly type: "live"; readonly after: number }
  | { readonly type: "arrivals"; readonly after: number }
  | { readonly type: "end"; readonly result: "delivered" | "failed" };

export interface TransferRequest {
  /** The id of the download, which the receiver chooses. */
  readonly transfer: string;
  /** Number of the request. A repeated one gets the same answer again, because the first may have been lost. */
  readonly nth: number;
  readonly step: TransferStep;
}

export type TransferAnswer =
  | {
      readonly type: "rows";
      readonly rows: readonly TableRow[];
      /** Nothing follows. */
      readonly done: boolean;
      /** The receiver's rows are the same as here. */
      readonly same?: true;
      /** The checkpoint that the tables hold. It answers `pin` once there are no more changes. */
      readonly snapshot?: SnapshotDescriptor;
      /** The digest of all records, all live rows or all arrivals. It comes with the last of them. */
      readonly check?: RowsCheck;
    }
  /** `unknown`: the download has to start again. `moved`: there was a checkpoint, the tables have to be pinned again. */
  | { readonly type: "unknown" | "moved" };

const CHUNK_CHARACTERS = 256 * 1024;
/** A chunk ends with the row that fills it. */
export const ANSWER_CHARACTERS_MAX = CHUNK_CHARACTERS + ROW_BYTES_MAX;
const CHANGES_PER_CHUNK = 1_000;
/** A receiver with more changes to download is too slow, and has to start again. */
const CHANGES_MAX = 20_000;
/** The tables stay pinned this long after each request, because a long backlog would outlast any fixed time. */
const PINNED_MS = 10_000;
const TRANSFER_TIMEOUT_MS = 30_000;
/** An offer has failed if the receiver requests nothing for so long. */
const OFFER_TIMEOUT_MS = 1_000;

interface Transfer {
  readonly id: string;
  readonly changes: Map<string, readonly [table: StoredTable, key: string]>;
  /** Records up to here were sent or are among the changes; undefined once that is true of all. */
  after: RecordPosition | undefined;
  /** The digest of the records up to `after`, as they are here. */
  readonly records: RowsDigest;
  /** Digest of the live rows or arrivals sent so far. */
  numbered: RowsDigest;
  askedAt: number;
  pinnedAt: number | undefined;
  /** The newest request and its answer. */
  answered: { readonly nth: number; readonly answer: TransferAnswer } | undefined;
}

export class SnapshotSender {
  readonly #store: Store;
  readonly #ended: (peer: string, result: "delivered" | "failed") => void;
  readonly #transfers = new Map<string, Transfer>();
  /** Peers that were offered a snapshot, and when each last requested a part of it. */
  readonly #offered = new Map<string, number>();

  constructor(store: Store, ended: (peer: string, result: "delivered" | "failed") => void) {
    this.#store = store;
    this.#ended = ended;
  }

  /** Whether checkpoints have to wait. */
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

  /** Reports offers without a download as failed. The Raft core repeats them, and a slow receiver goes on with the first one. */
  endStaleOffers(now: number): void {
    // A download that was given up must not keep the group awake.
    this.#dropStale(now);
    for (const [peer, heardAt] of this.#offered)
      if (now - heardAt > OFFER_TIMEOUT_MS) this.#endOffer(peer, "failed");
  }

  /** Whether a snapshot is being sent. */
  get active(): boolean {
    return this.#transfers.size > 0;
  }

  /** A checkpoint is about to write the row of this record, or to delete it. */
  recordChanging(table: StoredTable, key: string, body: string | null): void {
    const place = rowKey(table, key);
    for (const [peer, transfer] of this.#transfers) {
      // The download has not reached this record yet, and will get it as it is then.
      if (transfer.after !== undefined && isAfter([table, place], transfer.after)) continue;
      const before = this.#store.records.tableSet.record(table, key);
      if (before !== undefined) transfer.records.remove(["records", table, key, before]);
      if (body !== null) transfer.records.add(["records", table, key, body]);
      transfer.changes.set(`${table}\n${key}`, [table, key]);
      if (transfer.changes.size > CHANGES_MAX) this.#transfers.delete(peer);
    }
  }

  /** Receivers have to pin the tables again. */
  checkpointWritten(): void {
    for (const transfer of this.#transfers.values()) transfer.pinnedAt = undefined;
  }

  /** Receivers have to start again. */
  abortAll(): void {
    this.#transfers.clear();
  }

  answer(peer: string, { transfer: id, nth, step }: TransferRequest, now: number): TransferAnswer {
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
    const answer = this.#answer(peer, transfer, step, now);
    transfer.answered = { nth, answer };
    return answer;
  }

  #answer(peer: string, transfer: Transfer, step: TransferStep, now: number): TransferAnswer {
    const { tableSet } = this.#store.records;
    switch (step.type) {
      case "records":
        return this.#records(transfer, step);
      case "changes":
      case "pin": {
        const rows = this.#changes(transfer);
        const done = transfer.changes.size === 0;
        const { checkpoint } = this.#store;
        if (step.type === "changes" || !done || checkpoint === undefined) return { type: "rows", rows, done };
        transfer.pinnedAt = now;
        return { type: "rows", rows, done, snapshot: checkpoint, check: transfer.records.check };
      }
      case "live":
      case "arrivals": {
        if (transfer.pinnedAt === undefined) return { type: "moved" };
        transfer.pinnedAt = now;
        if (step.after === 0) transfer.numbered = new RowsDigest();
        const rows =
          step.type === "live"
            ? tableSet.liveAfter(step.after, CHUNK_CHARACTERS)
            : tableSet.arrivalsAfter(step.after, CHUNK_CHARACTERS);
        transfer.numbered.merge(RowsDigest.of(rows));
        if (rows.length > 0) return { type: "rows", rows, done: false };
        return { type: "rows", rows, done: true, check: transfer.numbered.check };
      }
      case "end":
        this.#transfers.delete(peer);
        this.#endOffer(peer, step.result);
        return { type: "rows", rows: [], done: true };
    }
  }

  #records(
    transfer: Transfer,
    { after, held }: Extract<TransferStep, { readonly type: "records" }>,
  ): TransferAnswer {
    const { tableSet } = this.#store.records;
    const rows = tableSet.recordsAfter(after, CHUNK_CHARACTERS);
    if (held !== undefined) {
      const theirs = rows.filter((row) => !isAfter(positionOf(row), held.through));
      const digest = RowsDigest.of(theirs);
      // If this chunk ends before their rows do, the digests differ.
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
    this.#ended(peer, result);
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
    askedAt: now,
    pinnedAt: undefined,
    answered: undefined,
  };
}

/**
 * The log of one replica in SQLite. Each row holds a batch of entries of one term. A truncation inside a batch rewrites its row.
 * Compaction frees whole rows that a checkpoint covers, and remembers the last entry in them. New batches overwrite free rows:
 * deleting a row costs as much as writing one, so only large ones are deleted. The commit hint is a column of the rows, so that
 * it costs no write of its own.
 */

import { decodeBatch, encodeBatch, entryBytes, type LogEntry } from "../../protocol/codec.ts";
import type { LogIndex, LogPosition, LogReader, Term } from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import { firstMatch } from "../../state-machine/state/binary-search.ts";
import { BATCH_BYTES_MAX, LOG_CACHE_BYTES_MAX } from "../limits.ts";

/** Larger free rows are deleted at once. */
const FREE_ROW_BYTES_MAX = 8 * 1024;
const FREE_ROWS_MAX = 4_000;

interface Row {
  /** The primary key of the row. */
  readonly place: number;
  readonly first: number;
  readonly last: number;
  readonly term: Term;
  readonly bytes: number;
}

/** `total` is the sum of the bytes of all rows that this instance has added, up to and including this one. */
interface CountedRow extends Row {
  readonly total: number;
}

export class LogStore implements LogReader<Command> {
  readonly #sql: SqlStorage;
  /** Where each term begins in the log, oldest first. */
  #terms: { readonly first: LogIndex; readonly term: Term }[] = [];
  #rows: CountedRow[] = [];
  /** Keys of free rows. */
  #free: number[] = [];
  #lastPlace = 0;
  /** The newest entries, from the first one of the row at `#cachedFrom` on. */
  #cache: LogEntry[] = [];
  #cachedFrom = 0;
  #cacheBytes = 0;
  /** The last entry before the log begins. */
  #start: LogPosition;
  #commitHint: LogIndex = 0;

  /**
   * @param start the last entry before the oldest row; index and term 0 if the log was never compacted
   * @param covered entries up to here are in a checkpoint, and read only for other replicas
   */
  constructor(sql: SqlStorage, start: LogPosition, covered: LogIndex) {
    this.#sql = sql;
    this.#start = start;
    sql.exec(
      "CREATE TABLE IF NOT EXISTS log (place INTEGER PRIMARY KEY, first INTEGER NOT NULL, last INTEGER NOT NULL, term INTEGER NOT NULL, bytes INTEGER NOT NULL, commit_hint INTEGER NOT NULL, body TEXT NOT NULL)",
    );
    const cursor = sql.exec<{
      place: number;
      first: number;
      last: number;
      term: number;
      bytes: number;
      commit_hint: number;
    }>("SELECT place, first, last, term, bytes, commit_hint FROM log ORDER BY first");
    for (const { commit_hint, ...row } of cursor) {
      this.#lastPlace = Math.max(this.#lastPlace, row.place);
      if (row.last <= start.index) {
        this.#free.push(row.place);
        continue;
      }
      if (row.first !== this.lastIndex + 1)
        throw new Error(`log row ${row.first} does not follow entry ${this.lastIndex}`);
      this.#commitHint = Math.max(this.#commitHint, commit_hint);
      if (row.last <= covered) {
        this.#add(row);
        this.#cachedFrom = this.#rows.length;
      } else this.#cacheRow(row, this.#readRow(row));
    }
  }

  get firstIndex(): LogIndex {
    return this.#start.index + 1;
  }

  get lastIndex(): LogIndex {
    return this.#rows.at(-1)?.last ?? this.#start.index;
  }

  /** The highest index that is known to be committed and is in the log. It is stored with the next row. */
  get commitHint(): LogIndex {
    return Math.min(this.#commitHint, this.lastIndex);
  }

  set commitHint(index: LogIndex) {
    this.#commitHint = index;
  }

  termAt(index: LogIndex): Term | undefined {
    if (index === this.#start.index) return this.#start.term;
    if (index < this.#start.index || index > this.lastIndex) return undefined;
    for (let at = this.#terms.length - 1; at >= 0; at--) {
      const run = this.#terms[at];
      if (run && run.first <= index) return run.term;
    }
    return undefined;
  }

  read(start: LogIndex, end: LogIndex, maxBytes: number): readonly LogEntry[] {
    const entries: LogEntry[] = [];
    let bytes = 0;
    for (let at = this.#rowHolding(start); at < this.#rows.length; at++) {
      const row = this.#rows[at];
      if (!row || row.first >= end) break;
      // The average size in the row is good enough for a limit on memory: to measure an entry would encode it again.
      const share = Math.ceil(row.bytes / (row.last - row.first + 1));
      for (const entry of this.#entriesOf(at, row)) {
        if (entry.index < start) continue;
        bytes += share;
        if (entry.index >= end || (entries.length > 0 && bytes > maxBytes)) return entries;
        entries.push(entry);
      }
    }
    return entries;
  }

  /** Size of the rows with entries after `after`, up to and including `through`. */
  bytesBetween(after: LogIndex, through: LogIndex): number {
    const first = this.#rows[this.#rowHolding(after + 1)];
    const last = this.#rows[this.#rowHolding(through)] ?? this.#rows.at(-1);
    return first && last && through > after ? last.total - first.total + first.bytes : 0;
  }

  /** The last entry before the newest rows that have at most so many bytes together. */
  indexBefore(bytes: number): LogIndex {
    const total = this.#rows.at(-1)?.total ?? 0;
    const kept = this.#rows[this.#firstRow((row) => total - row.total + row.bytes <= bytes)];
    return kept === undefined ? this.lastIndex : kept.first - 1;
  }

  /** Whether writing these is one statement: nothing is replaced, and they make one row. */
  extendedBy(entries: readonly LogEntry[]): boolean {
    const [first] = entries;
    if (first === undefined || first.index <= this.lastIndex) return false;
    let bytes = 0;
    for (const entry of entries) bytes += entryBytes(entry);
    return bytes <= BATCH_BYTES_MAX && entries.every(({ term }) => term === first.term);
  }

  /** Replaces everything from the first entry's index on. Returns the rows written. */
  write(entries: readonly LogEntry[]): number {
    const first = entries[0];
    return first === undefined ? 0 : this.#truncate(first.index) + this.#append(entries);
  }

  /** Number of rows whose entries all are at or before `index`. */
  rowsThrough(index: LogIndex): number {
    return this.#rowHolding(index + 1);
  }

  /**
   * Frees the oldest rows whose entries all are at or before `through`; undefined if there is none. The caller stores `start`, the
   * last entry before the log begins, in the same transaction.
   */
  compact(
    through: LogIndex,
    rowsMax: number,
  ): { readonly start: LogPosition; readonly rowsWritten: number } | undefined {
    let count = 0;
    while (count < rowsMax && (this.#rows[count]?.last ?? Number.POSITIVE_INFINITY) <= through) count++;
    const index = this.#rows[count - 1]?.last;
    const term = index === undefined ? undefined : this.termAt(index);
    if (index === undefined || term === undefined) return undefined;
    const start = { index, term };
    const rowsWritten = this.#freeRows(this.#rows.slice(0, count));
    const cached = Math.max(0, count - this.#cachedFrom);
    if (cached > 0) {
      this.#cacheBytes -= totalBytes(this.#rows.slice(this.#cachedFrom, count));
      this.#cache.splice(0, index + 1 - (this.#cache[0]?.index ?? index + 1));
    }
    this.#rows.splice(0, count);
    this.#cachedFrom = Math.max(0, this.#cachedFrom - count);
    this.#start = start;
    const kept = this.#terms.findLastIndex((run) => run.first <= index + 1);
    this.#terms.splice(0, Math.max(0, kept));
    return { start, rowsWritten };
  }

  /** The last entry of the row with this entry; `index` itself if the log does not have it. */
  endOfRow(index: LogIndex): LogIndex {
    return index < this.firstIndex ? index : (this.#rows[this.#rowHolding(index)]?.last ?? index);
  }

  /** Deletes the free rows that still have entries up to `through`. Returns their number. */
  deleteFree(through: LogIndex): number {
    const [from, index] = ["FROM log WHERE first <= ?", Math.min(through, this.#start.index)];
    const rows = this.#sql.exec<{ place: number }>(`SELECT place ${from}`, index);
    const places = new Set(Array.from(rows, ({ place }) => place));
    if (places.size === 0) return 0;
    this.#free = this.#free.filter((place) => !places.has(place));
    return this.#sql.exec(`DELETE ${from}`, index).rowsWritten;
  }

  /** Returns the rows deleted. */
  #freeRows(rows: readonly Row[]): number {
    let deleted = 0;
    for (const { place, bytes } of rows) {
      if (bytes > FREE_ROW_BYTES_MAX || this.#free.length >= FREE_ROWS_MAX)
        deleted += this.#sql.exec("DELETE FROM log WHERE place = ?", place).rowsWritten;
      else this.#free.push(place);
    }
    return deleted;
  }

  /** Deletes all entries, because a snapshot up to `start` replaces them. Returns the rows written. */
  restart(start: LogPosition): number {
    this.#start = start;
    this.#rows = [];
    this.#free = [];
    this.#terms = [];
    this.#cache = [];
    this.#cachedFrom = 0;
    this.#cacheBytes = 0;
    return this.#sql.exec("DELETE FROM log").rowsWritten;
  }

  #add(row: Row): void {
    const { first, term } = row;
    this.#rows.push({ ...row, total: (this.#rows.at(-1)?.total ?? 0) + row.bytes });
    if (this.#terms.at(-1)?.term !== term) this.#terms.push({ first, term });
  }

  #cacheRow(row: Row, entries: readonly LogEntry[]): void {
    this.#add(row);
    for (const entry of entries) this.#cache.push(entry);
    this.#cacheBytes += row.bytes;
    if (this.#cacheBytes > LOG_CACHE_BYTES_MAX) this.#shrinkCache();
  }

  /** Removes entries before `index` from memory. The entry at `index` stays, because a checkpoint may need its term and time. */
  release(index: LogIndex): void {
    this.#uncacheWhile(({ last }) => last < index);
  }

  #shrinkCache(): void {
    this.#uncacheWhile(() => this.#cacheBytes > LOG_CACHE_BYTES_MAX / 2);
  }

  /** Removes rows from memory, from the oldest on. The newest row always stays. */
  #uncacheWhile(droppable: (row: Row) => boolean): void {
    const from = this.#cachedFrom;
    for (;;) {
      const row = this.#rows[this.#cachedFrom];
      if (row === undefined || this.#cachedFrom === this.#rows.length - 1 || !droppable(row)) break;
      this.#cacheBytes -= row.bytes;
      this.#cachedFrom++;
    }
    if (this.#cachedFrom === from) return;
    const first = this.#rows[this.#cachedFrom]?.first ?? 0;
    this.#cache = this.#cache.slice(first - (this.#cache[0]?.index ?? first));
  }

  #append(entries: readonly LogEntry[]): number {
    let written = 0;
    let from = 0;
    while (from < entries.length) {
      let to = from;
      let bytes = 0;
      for (; to < entries.length; to++) {
        const entry = entries[to];
        if (!entry) break;
        const size = entryBytes(entry);
        if (to > from && (bytes + size > BATCH_BYTES_MAX || entry.term !== entries[from]?.term)) break;
        bytes += size;
      }
      const batch = entries.slice(from, to);
      const { index: first, term } = batch[0] ?? { index: 0, term: 0 };
      const place = this.#free.pop() ?? ++this.#lastPlace;
      const row = { place, first, last: first + batch.length - 1, term, bytes };
      written += this.#sql.exec(
        "INSERT OR REPLACE INTO log (place, first, last, term, bytes, commit_hint, body) VALUES (?, ?, ?, ?, ?, ?, ?)",
        place,
        row.first,
        row.last,
        term,
        bytes,
        this.#commitHint,
        encodeBatch(batch),
      ).rowsWritten;
      this.#cacheRow(row, batch);
      from = to;
    }
    return written;
  }

  /** Deletes every entry from `index` onwards. */
  #truncate(index: LogIndex): number {
    if (index > this.lastIndex) return 0;
    const at = this.#rowHolding(index);
    const cut = this.#rows[at];
    if (!cut) throw new Error(`no row holds entry ${index}; the log ends at ${this.lastIndex}`);
    const kept = this.#entriesOf(at, cut).filter((entry) => entry.index < index);
    const { rowsWritten } = this.#sql.exec("DELETE FROM log WHERE first >= ?", cut.first);
    this.#rows.length = at;
    this.#terms = this.#terms.filter((run) => run.first < cut.first);
    this.#cachedFrom = Math.min(this.#cachedFrom, at);
    const cacheFirst = this.#rows[this.#cachedFrom]?.first ?? cut.first;
    this.#cache.length = Math.max(0, Math.min(this.#cache.length, cut.first - cacheFirst));
    this.#cacheBytes = totalBytes(this.#rows.slice(this.#cachedFrom));
    return rowsWritten + this.#append(kept);
  }

  #entriesOf(at: number, row: Row): readonly LogEntry[] {
    if (at < this.#cachedFrom) return this.#readRow(row);
    const cacheFirst = this.#cache[0]?.index ?? row.first;
    return this.#cache.slice(row.first - cacheFirst, row.last - cacheFirst + 1);
  }

  #readRow({ place, first }: Row): readonly LogEntry[] {
    const row = this.#sql.exec<{ body: string }>("SELECT body FROM log WHERE place = ?", place).toArray()[0];
    if (!row) throw new Error(`log row ${first} is gone; rows ${this.#rows.length}, last ${this.lastIndex}`);
    return decodeBatch(row.body, `log row ${first}`);
  }

  /** Position in `#rows` of the row that holds `index`. */
  #rowHolding(index: LogIndex): number {
    return this.#firstRow(({ last }) => last >= index);
  }

  /** Finds the position of the first row that `matches`. All later rows must match too. */
  #firstRow(matches: (row: CountedRow) => boolean): number {
    return firstMatch(0, this.#rows.length, (at) => matches(this.#rows[at] as CountedRow));
  }
}

function totalBytes(rows: readonly Row[]): number {
  return rows.reduce((sum, row) => sum + row.bytes, 0);
}

/**
 * Holds the "live" records: unfinished tasks, workers, counters, and the outcomes of the last minute's
 * commands.
 *
 * They are kept in memory, and persisted in segments (see record-pages.ts) like a log-structured store. Each
 * checkpoint writes the changed records to new segments, and the newest copy of a record wins. It also
 * deletes the segments that are entirely outdated. If more than half of the remaining data is outdated, it
 * copies the oldest segment's current records forward and deletes that segment too.
 *
 * After a checkpoint, we keep only an index entry in memory for each waiting task, because backlogs can be
 * long and the errors from failed attempts can be large. For command outcomes, we keep only their location.
 */
import type { OpenTask, RecordTypes, Table, TaskIndexEntry } from "../../state-machine/record-store.ts";
import type { TaskRecord } from "../../state-machine/records.ts";
import {
  type Content,
  contentOf,
  isParsedLazily,
  keysOf,
  readSegment,
  type SegmentEntry,
  SegmentWriter,
  textIn,
  type WrittenSegment,
  withoutTasks,
} from "./record-pages.ts";
import type { TableSet } from "./table-set.ts";

interface CachedRecord {
  /** The parsed record, or undefined if it is read from its segment on demand. */
  record: unknown;
  indexEntry: TaskIndexEntry | undefined;
  /** The segment that contains the newest copy, or 0 if the record hasn't been written yet. */
  segment: number;
  at: number;
  characters: number;
}

type Segment = Omit<WrittenSegment, "body">;

/** Compaction starts once outdated copies outnumber live records by this many. */
const OUTDATED_MAX = 2_000;
/** The same threshold in characters, because some records are large and change often. */
const OUTDATED_CHARACTERS_MAX = 4 * 1024 * 1024;
/** The number of segments to cache. A few are enough, because tasks are read roughly in submission order. */
const BODIES_MAX = 4;
/** Roughly how many records one checkpoint scans when compacting old segments. */
const CLEANED_MAX = 2_000;

/**
 * The estimated memory for one record (excluding its text), or for one index entry and its derived data. We
 * measured that three replicas with 127,000 waiting tasks fill a 128 MB heap.
 */
const ENTRY_BYTES = 270;
/** A parsed record uses about two bytes of memory per character of JSON. */
export const BYTES_PER_CHARACTER = 2;

const DELETED: Content = { text: "" };

export class RecordCache {
  readonly #tableSet: TableSet;
  readonly #tables = new Map<Table, Map<string, CachedRecord>>();
  /** The segments, oldest first. */
  readonly #segments = new Set<Segment>();
  /**
   * For each segment, how many of its records have been replaced or deleted. Tombstones are never counted,
   * because they must outlive the copies in older segments. Only compaction deletes them.
   */
  readonly #outdated = new Map<number, number>();
  /** For each record deleted since the last checkpoint, the segment that holds its newest copy. */
  readonly #deleted = new Map<Table, Map<string, number>>();
  /** Segments that may hold outdated copies of tasks, with their inputs. */
  readonly #unpurged = new Set<number>();
  #count = 0;
  #entries = 0;
  /**
   * The total length of all record copies in the segments. `#liveCharacters` counts only the current ones.
   */
  #characters = 0;
  #liveCharacters = 0;
  /** The total JSON length of the records that are parsed and held in memory. */
  #parsedCharacters = 0;
  #next = 1;
  readonly #bodies = new Map<number, string>();
  /**
   * The last record read from a segment. The task at the head of a queue is usually read several times in a
   * row.
   */
  #lastRead: { readonly held: CachedRecord; readonly segment: number; readonly record: unknown } | undefined;

  constructor(tableSet: TableSet) {
    this.#tableSet = tableSet;
    for (const number of tableSet.liveNumbers) {
      const entries = readSegment(number, tableSet.liveBody(number));
      for (const entry of entries) this.#load(entry);
      const characters = entries.reduce((sum, entry) => sum + entry.characters, 0);
      this.#appended({ number, entries: entries.length, characters });
    }
  }

  /** The estimated memory usage, excluding changes since the last checkpoint. */
  get bytes(): number {
    return this.#count * ENTRY_BYTES + this.#parsedCharacters * BYTES_PER_CHARACTER;
  }

  get<T extends Table>(table: T, key: string): RecordTypes[T] | undefined {
    const cached = this.#tables.get(table)?.get(key);
    return cached && (this.#read(cached) as RecordTypes[T]);
  }

  #read(cached: CachedRecord): unknown {
    const { record, segment } = cached;
    if (record !== undefined) return record;
    if (this.#lastRead?.held !== cached || this.#lastRead.segment !== segment)
      this.#lastRead = { held: cached, segment, record: JSON.parse(textIn(this.#body(segment), cached)) };
    return this.#lastRead.record;
  }

  has(table: Table, key: string): boolean {
    return this.#tables.get(table)?.has(key) === true;
  }

  openTask(taskId: string): OpenTask | undefined {
    const cached = this.#tables.get("tasks")?.get(taskId);
    return cached && (cached.indexEntry ?? (cached.record as TaskRecord));
  }

  set(table: Table, key: string, record: unknown): void {
    const records = this.#table(table);
    const cached = records.get(key);
    if (cached !== undefined) {
      this.#parsedCharacters += cached.characters - parsedCharacters(cached);
      cached.record = record;
      cached.indexEntry = undefined;
      return;
    }
    records.set(key, { record, indexEntry: undefined, segment: 0, at: 0, characters: 0 });
    this.#count++;
  }

  delete(table: Table, key: string): void {
    const records = this.#tables.get(table);
    const cached = records?.get(key);
    if (records === undefined || cached === undefined) return;
    records.delete(key);
    this.#count--;
    this.#liveCharacters -= cached.characters;
    this.#parsedCharacters -= parsedCharacters(cached);
    if (cached.segment === 0) return;
    this.#markOutdated(table, cached);
    const gone = this.#deleted.get(table);
    if (gone === undefined) this.#deleted.set(table, new Map([[key, cached.segment]]));
    else gone.set(key, cached.segment);
  }

  *entries<T extends Table>(table: T): Iterable<readonly [key: string, record: RecordTypes[T]]> {
    for (const [key, cached] of this.#tables.get(table) ?? [])
      yield [key, this.#read(cached) as RecordTypes[T]];
  }

  *openTasks(): Iterable<OpenTask> {
    for (const { indexEntry, record } of this.#tables.get("tasks")?.values() ?? [])
      yield indexEntry ?? (record as TaskRecord);
  }

  /**
   * Writes the changed live records, plus tombstones for the deleted ones. Returns the number of rows
   * written.
   */
  write(changed: Iterable<{ readonly table: Table; readonly key: string }>): number {
    const segments = new SegmentWriter(this.#next);
    for (const { table, key } of changed) {
      const cached = this.#tables.get(table)?.get(key);
      if (cached === undefined) continue;
      this.#add(segments, table, key, cached, contentOf(table, key, this.#read(cached)));
    }
    for (const [table, gone] of this.#deleted) {
      // Skip records that were recreated after their deletion.
      for (const key of gone.keys())
        if (!this.#tables.get(table)?.has(key)) segments.add(table, key, DELETED);
    }
    this.#deleted.clear();
    let rows = this.#dropOutdated() + this.#compact(segments);
    for (const { number, entries, characters, body } of segments.finish()) {
      rows += this.#tableSet.putLive(number, body);
      this.#appended({ number, entries, characters });
    }
    return rows;
  }

  get unpurged(): readonly number[] {
    return [...this.#unpurged];
  }

  /**
   * Blanks out a segment's copies of tasks that a checkpoint has since replaced or deleted. Returns the
   * number of rows written.
   */
  purge(number: number): number {
    if (!this.#unpurged.delete(number)) return 0;
    const body = this.#tableSet.liveBody(number);
    const purged = withoutTasks(number, body, (taskId) => {
      // If the task finished after the last checkpoint, a restart would still need its newest copy to
      // replay the log.
      const needed = this.#deleted.get("tasks")?.get(taskId) === number;
      if (needed) this.#unpurged.add(number);
      return !needed && this.#tables.get("tasks")?.get(taskId)?.segment !== number;
    });
    this.#bodies.delete(number);
    return purged === body ? 0 : this.#tableSet.putLive(number, purged);
  }

  #markOutdated(table: Table, { segment }: CachedRecord): void {
    if (segment === 0) return;
    this.#outdated.set(segment, (this.#outdated.get(segment) ?? 0) + 1);
    if (table === "tasks") this.#unpurged.add(segment);
  }

  /** Deletes the segments that contain only outdated copies, so that a restart doesn't have to read them. */
  #dropOutdated(): number {
    let rows = 0;
    for (const segment of this.#segments)
      if (this.#outdated.get(segment.number) === segment.entries) rows += this.#drop(segment);
    return rows;
  }

  #drop(segment: Segment): number {
    const { number, entries, characters } = segment;
    this.#segments.delete(segment);
    this.#outdated.delete(number);
    this.#bodies.delete(number);
    this.#unpurged.delete(number);
    this.#entries -= entries;
    this.#characters -= characters;
    return this.#tableSet.deleteLive(number);
  }

  #compact(segments: SegmentWriter): number {
    let rows = 0;
    let scanned = 0;
    while (this.#needsCompaction && scanned < CLEANED_MAX) {
      const [oldest] = this.#segments;
      if (oldest === undefined) break;
      const body = this.#body(oldest.number);
      for (const [table, key] of keysOf(oldest.number, body)) {
        const cached = this.#tables.get(table)?.get(key);
        if (cached?.segment !== oldest.number) continue;
        const { indexEntry, record } = cached;
        const content =
          record === undefined
            ? { text: textIn(body, cached), ...(indexEntry && { indexEntry }) }
            : contentOf(table, key, record);
        this.#add(segments, table, key, cached, content);
      }
      rows += this.#drop(oldest);
      scanned += oldest.entries;
    }
    return rows;
  }

  get #needsCompaction(): boolean {
    return (
      this.#entries > 2 * this.#count + OUTDATED_MAX ||
      this.#characters > 2 * this.#liveCharacters + OUTDATED_CHARACTERS_MAX
    );
  }

  #add(segments: SegmentWriter, table: Table, key: string, cached: CachedRecord, content: Content): void {
    const { segment, at, characters } = segments.add(table, key, content);
    this.#liveCharacters += characters - cached.characters;
    this.#parsedCharacters -= parsedCharacters(cached);
    this.#markOutdated(table, cached);
    cached.segment = segment;
    cached.at = at;
    cached.characters = characters;
    cached.indexEntry = content.indexEntry;
    if (content.indexEntry !== undefined || isParsedLazily(table)) cached.record = undefined;
    this.#parsedCharacters += parsedCharacters(cached);
  }

  #appended(segment: Segment): void {
    this.#segments.add(segment);
    this.#entries += segment.entries;
    this.#characters += segment.characters;
    this.#next = segment.number + 1;
  }

  #body(number: number): string {
    const known = this.#bodies.get(number);
    if (known !== undefined) return known;
    const body = this.#tableSet.liveBody(number);
    this.#bodies.set(number, body);
    const [oldest] = this.#bodies.keys();
    if (oldest !== undefined && this.#bodies.size > BODIES_MAX) this.#bodies.delete(oldest);
    return body;
  }

  #load({ table, key, indexEntry, record, segment, at, characters }: SegmentEntry): void {
    const records = this.#table(table);
    const before = records.get(key);
    if (before !== undefined) this.#markOutdated(table, before);
    this.#liveCharacters -= before?.characters ?? 0;
    this.#parsedCharacters -= before === undefined ? 0 : parsedCharacters(before);
    if (characters === 0) {
      if (records.delete(key)) this.#count--;
      return;
    }
    if (before === undefined) this.#count++;
    this.#liveCharacters += characters;
    const cached = { record, indexEntry, segment, at, characters };
    records.set(key, cached);
    this.#parsedCharacters += parsedCharacters(cached);
  }

  #table(table: Table): Map<string, CachedRecord> {
    let records = this.#tables.get(table);
    if (records === undefined) {
      records = new Map();
      this.#tables.set(table, records);
    }
    return records;
  }
}

function parsedCharacters({ record, characters, indexEntry }: CachedRecord): number {
  if (record !== undefined) return characters;
  const { needs = "", tags = [] } = indexEntry ?? {};
  return tags.reduce((sum, tag) => sum + tag.length, needs.length);
}

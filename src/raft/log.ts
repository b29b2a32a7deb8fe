/**
 * The Raft log, which consists of the entries in storage followed by an in-memory tail that isn't durable
 * yet. It also tracks which entries have been passed to the host to persist and to apply.
 */
import type { Entry, LogIndex, LogPosition, Millis, Term } from "./messages.ts";
import type { LogReader } from "./raft.ts";

interface Run<Command> {
  readonly entries: readonly Entry<Command>[];
  /** The total size of the entries' commands. */
  readonly bytes: number;
}

/** The result of {@link RaftLog.place}. */
type Placement<Command> =
  /**
   * The logs now match up to `through`. `added` lists the appended entries, which replaced any conflicting
   * suffix.
   */
  | { readonly type: "matched"; readonly through: LogIndex; readonly added: readonly Entry<Command>[] }
  | { readonly type: "conflict"; readonly hint: LogPosition }
  /** The request contradicts a committed entry. */
  | { readonly type: "impossible" };

export class RaftLog<Command> {
  readonly #stored: LogReader<Command>;
  readonly #sizeOf: (command: Command) => number;

  /** Entries not yet reported durable, and their sizes. */
  readonly #tail: Entry<Command>[] = [];
  readonly #sizes: number[] = [];
  /** Index of the tail's first entry. All entries before it are in storage. */
  #tailStart: LogIndex;
  #last: LogPosition;
  #lastTime: Millis;

  /** The last index that has been passed to the host to persist. */
  #handedOut: LogIndex;
  /** The batches being persisted. `through` is the batch's last index that hasn't since been truncated. */
  #writing: { readonly sequence: number; through: LogIndex }[] = [];
  /**
   * The latest snapshot that replaced the log, and the sequence number of the batch that persists it. Until
   * that batch is written, storage still contains the old log, so the term of the snapshot's last entry has
   * to come from here.
   */
  #snapshot: { readonly last: LogPosition; sequence?: number; written: boolean } | undefined;

  #commit: LogIndex;
  #delivered: LogIndex;

  constructor(
    stored: LogReader<Command>,
    sizeOf: (command: Command) => number,
    start: { readonly commit: LogIndex; readonly applied: LogIndex; readonly lastTime: Millis },
  ) {
    this.#stored = stored;
    this.#sizeOf = sizeOf;
    const index = stored.lastIndex;
    this.#tailStart = index + 1;
    this.#handedOut = index;
    this.#last = { index, term: this.#storedTerm(index) ?? 0 };
    this.#lastTime = start.lastTime;
    this.#commit = start.commit;
    this.#delivered = start.applied;
  }

  get last(): LogPosition {
    return this.#last;
  }

  /** The time of the last entry. */
  get lastTime(): Millis {
    return this.#lastTime;
  }

  get commit(): LogIndex {
    return this.#commit;
  }

  /** Last index that is durable. */
  get durable(): LogIndex {
    return this.#snapshot?.written === false ? 0 : this.#tailStart - 1;
  }

  /** Last index of the newest snapshot that was installed and is durable. */
  get installed(): LogIndex {
    return this.#snapshot?.written === true ? this.#snapshot.last.index : 0;
  }

  /** The last index that has been passed to the host to apply. */
  get delivered(): LogIndex {
    return this.#delivered;
  }

  /**
   * Returns the term of the entry at `index`, or undefined if it is past the end of the log or compacted. The
   * term of the last compacted entry is still available.
   */
  termAt(index: LogIndex): Term | undefined {
    if (index === this.#last.index) return this.#last.term;
    if (index > this.#last.index) return undefined;
    if (index >= this.#tailStart) return this.#tail[index - this.#tailStart]?.term;
    return this.#storedTerm(index);
  }

  /** Returns the timestamp of the entry at `index`, which must exist. */
  timeAt(index: LogIndex): Millis {
    return this.#read(index, index + 1, 0).entries[0]?.time ?? 0;
  }

  /** Whether a log that ends at `other` is at least as up to date as this one (§3.6.1). */
  isCoveredBy(other: LogPosition): boolean {
    return (
      other.term > this.#last.term || (other.term === this.#last.term && other.index >= this.#last.index)
    );
  }

  /**
   * Finds the last position between `floor` and `index` whose term is at most `term`, or `floor` if there is
   * none. Terms never decrease along the log, so we can use binary search. Compacted entries are treated as
   * having an older term.
   */
  lastWithin(floor: LogIndex, index: LogIndex, term: Term): LogPosition {
    let low = Math.min(floor, index);
    let high = Math.min(index, this.#last.index);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((this.termAt(middle) ?? 0) <= term) low = middle;
      else high = middle - 1;
    }
    return { index: low, term: this.termAt(low) ?? 0 };
  }

  /** Appends entries, first truncating the log at the index of the first new one. */
  append(entries: readonly Entry<Command>[]): void {
    const [first] = entries;
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return;
    if (first.index > this.#last.index + 1 || first.index <= this.#commit) {
      throw new Error(
        `cannot append from index ${first.index} to a log that ends at ${this.#last.index}, committed up to ${this.#commit}`,
      );
    }
    if (first.index <= this.#last.index) this.#truncateFrom(first.index);
    for (const entry of entries) {
      this.#tail.push(entry);
      this.#sizes.push(this.#sizeOfEntry(entry));
    }
    this.#last = { index: last.index, term: last.term };
    this.#lastTime = last.time;
  }

  /**
   * Runs the follower's consistency check (§3.5), and appends the entries if it passes. The log is truncated
   * only at the first conflicting entry, so a delayed request never removes matching entries.
   */
  place(previous: LogPosition, entries: readonly Entry<Command>[]): Placement<Command> {
    const end = previous.index + entries.length;
    // Leader completeness guarantees that committed entries match, even those that we have compacted.
    let agreed = previous.index;
    if (previous.index < this.#commit) {
      const witness = entries[this.#commit - previous.index - 1];
      if (witness !== undefined && witness.term !== this.termAt(this.#commit)) return { type: "impossible" };
      agreed = this.#commit;
    } else if (this.termAt(previous.index) !== previous.term) {
      if (previous.index === this.#commit) return { type: "impossible" };
      return { type: "conflict", hint: this.lastWithin(this.#commit, previous.index, previous.term) };
    }
    const through = Math.max(agreed, end);
    while (agreed < end && this.termAt(agreed + 1) === entries[agreed - previous.index]?.term) agreed += 1;
    const added = agreed < end ? entries.slice(agreed - previous.index) : [];
    this.append(added);
    return { type: "matched", through, added };
  }

  /**
   * Replaces the entire log with a snapshot. Entries after the snapshot are dropped too, because they
   * conflict with it.
   */
  install(last: LogPosition & { readonly time: Millis }): void {
    const { term, index, time } = last;
    if (index <= this.#commit) {
      throw new Error(`a snapshot at ${index} cannot replace a log committed up to ${this.#commit}`);
    }
    this.#truncateFrom(0);
    this.#tailStart = index + 1;
    this.#handedOut = index;
    this.#last = { term, index };
    this.#lastTime = time;
    this.#commit = index;
    this.#delivered = index;
    this.#snapshot = { last: this.#last, written: false };
  }

  /** Reads up to `maxBytes` of entries starting at `start`, but always at least one. */
  read(start: LogIndex, maxBytes: number): Run<Command> {
    return this.#read(start, this.#last.index + 1, maxBytes);
  }

  /** Advances the commit index. Returns true if it changed. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.#commit) return false;
    if (index > this.#last.index) {
      throw new Error(`cannot commit index ${index} of a log that ends at ${this.#last.index}`);
    }
    this.#commit = index;
    return true;
  }

  /**
   * Returns the entries that the host hasn't been asked to persist yet, and assigns them to batch `sequence`.
   */
  takeUnwritten(sequence: number): readonly Entry<Command>[] {
    if (this.#snapshot !== undefined) this.#snapshot.sequence ??= sequence;
    if (this.#handedOut === this.#last.index) return [];
    const entries = this.#tail.slice(this.#handedOut + 1 - this.#tailStart);
    this.#handedOut = this.#last.index;
    this.#writing.push({ sequence, through: this.#last.index });
    return entries;
  }

  /** The next committed entries to apply. */
  takeCommitted(maxBytes: number): readonly Entry<Command>[] {
    if (this.#delivered === this.#commit) return [];
    const { entries } = this.#read(this.#delivered + 1, this.#commit + 1, maxBytes);
    this.#delivered += entries.length;
    return entries;
  }

  /** Marks all batches up to `sequence` as durable, and drops their entries from memory. */
  written(sequence: number): void {
    const { sequence: batch = Number.POSITIVE_INFINITY } = this.#snapshot ?? {};
    if (this.#snapshot !== undefined && batch <= sequence) this.#snapshot.written = true;
    let durable = this.#tailStart - 1;
    while ((this.#writing[0]?.sequence ?? Number.POSITIVE_INFINITY) <= sequence) {
      durable = Math.max(durable, this.#writing.shift()?.through ?? 0);
    }
    const count = durable + 1 - this.#tailStart;
    this.#tail.splice(0, count);
    this.#sizes.splice(0, count);
    this.#tailStart += count;
  }

  /**
   * Deletes the entries at and after `index`. A write that is already in flight no longer counts as making
   * them durable, even if the same entries are appended again, because the truncation reaches storage after
   * that write.
   */
  #truncateFrom(index: LogIndex): void {
    for (const batch of this.#writing) batch.through = Math.min(batch.through, index - 1);
    this.#handedOut = Math.min(this.#handedOut, index - 1);
    this.#tailStart = Math.min(this.#tailStart, index);
    this.#tail.length = Math.min(this.#tail.length, index - this.#tailStart);
    this.#sizes.length = this.#tail.length;
  }

  #read(start: LogIndex, end: LogIndex, maxBytes: number): Run<Command> {
    if (start >= this.#tailStart) return this.#readTail(start, end, maxBytes);
    const storedEnd = Math.min(end, this.#tailStart);
    const entries = this.#stored.read(start, storedEnd, maxBytes);
    if (entries[0]?.index !== start || start + entries.length > storedEnd) {
      throw new Error(
        `asked storage for entries ${start} to ${storedEnd - 1}, got ${entries.length} from ${entries[0]?.index}`,
      );
    }
    return { entries, bytes: entries.reduce((bytes, entry) => bytes + this.#sizeOfEntry(entry), 0) };
  }

  #readTail(start: LogIndex, end: LogIndex, maxBytes: number): Run<Command> {
    const from = start - this.#tailStart;
    let to = from;
    let bytes = 0;
    while (to < end - this.#tailStart) {
      const size = this.#sizes[to] ?? 0;
      if (to > from && bytes + size > maxBytes) break;
      bytes += size;
      to += 1;
    }
    return { entries: this.#tail.slice(from, to), bytes };
  }

  #storedTerm(index: LogIndex): Term | undefined {
    if (this.#snapshot?.written === false) {
      const start = this.#snapshot.last;
      if (index <= start.index) return index === start.index ? start.term : undefined;
    }
    if (index < this.#stored.firstIndex - 1) return undefined;
    return index === 0 ? 0 : this.#stored.termAt(index);
  }

  #sizeOfEntry(entry: Entry<Command>): number {
    return entry.type === "command" ? this.#sizeOf(entry.command) : 0;
  }
}

/**
 * A complete set of record tables. The table names end in a generation number, so that a snapshot can be
 * downloaded into a second set while the first is in use, and then replace it.
 */
import type { Bucket } from "./arrival-index.ts";
import type { Database } from "./database.ts";
import { LongBodies } from "./long-bodies.ts";
import { isKnown, type StoredTable, storedTables, UnknownKind } from "./record-kinds.ts";
import { RecordTable, type SharingTable } from "./record-table.ts";
import { Recount } from "./recount.ts";
import { isRowKeyAfter, rowKey } from "./row-keys.ts";
import { layoutOf } from "./schema.ts";
import { Table } from "./table.ts";
import { Tallies, type Totals, totalsOf } from "./totals.ts";

export type RecordRow = readonly ["records", table: StoredTable, key: string, body: string | null];

/** A row of any table, as sent in a snapshot. A record with a null body represents a deletion. */
export type TableRow =
  | RecordRow
  | readonly ["live", number: number, body: string]
  | readonly ["arrivals", number: number, first: number, last: number, body: string];

/** A cursor into a snapshot's records, which are ordered by table and then by row key. */
export type RecordPosition = readonly [table: StoredTable | "", place: string];

export const FIRST_POSITION: RecordPosition = ["", ""];

export function positionOf([, table, key]: RecordRow): RecordPosition {
  return [table, rowKey(table, key)];
}

export function isAfter([table, place]: RecordPosition, other: RecordPosition): boolean {
  if (table === "" || table !== other[0]) return table > other[0];
  return isRowKeyAfter(table, place, other[1]);
}

function tablesOf(database: Database, generation: number): readonly string[] {
  return database.tableNames.filter((name) => name.endsWith(`_${generation}`));
}

/**
 * Throws {@link UnknownKind} if a newer release has stored records of a kind that this one doesn't support.
 */
export function checkTables(database: Database, generation: number): void {
  for (const name of tablesOf(database, generation)) {
    const kind = name.replace(/_\d+$/, "");
    if (layoutOf(name) !== undefined || isKnown(kind) || !/^\w+$/.test(name)) continue;
    if (database.read(`SELECT 1 FROM ${name} LIMIT 1`).length > 0) throw new UnknownKind(kind);
  }
}

export function hasTables(database: Database, generation: number): boolean {
  return database.tableNames.includes(`live_${generation}`);
}

/** Drops a set of tables without reading them, because they may be damaged. */
export function dropTables(database: Database, generation: number): void {
  for (const name of tablesOf(database, generation))
    if (layoutOf(name) !== undefined) database.write(`DROP TABLE ${name}`);
}

/** How often a missing row may cause a recount of its table. */
const DOUBT_INTERVAL_MS = 600_000;
/** That recount blocks the replica for about a second at most, and then continues in the background. */
const DOUBT_STEPS_MAX = 128;

export class TableSet {
  readonly number: number;
  readonly tallies: Tallies;
  readonly live: Table<{ readonly number: number }>;
  readonly arrivals: Table<Bucket>;
  readonly #database: Database;
  readonly #all = new Map<string, Table<object>>();
  readonly #long: LongBodies;
  readonly #tables: ReadonlyMap<StoredTable, RecordTable>;

  constructor(database: Database, number: number, tallies = new Tallies()) {
    this.number = number;
    this.tallies = tallies;
    this.#database = database;
    const existing = database.tableNames;
    const open = <Head extends object>(kind: string): Table<Head> => {
      const table = new Table<Head>(database, `${kind}_${number}`, tallies.of(kind)).create(existing);
      this.#all.set(kind, table);
      return table;
    };
    this.#long = new LongBodies(open("long"));
    const sharing: SharingTable = open("sharing");
    this.#tables = new Map(
      storedTables().map((table) => [table, new RecordTable(table, open(table), sharing, this.#long)]),
    );
    this.live = open("live");
    this.arrivals = open("arrivals");
  }

  has(name: string): boolean {
    return [...this.#all.values()].some((table) => table.name === name);
  }

  /**
   * Starts a recount of the tables that have totals and are `wanted`.
   *
   * @param wanted Receives a table's name without and with the generation.
   */
  recount(wanted: (kind: string, name: string) => boolean): Recount {
    const tables = [...this.#all].filter(([kind, { name, tally }]) => tally?.expected && wanted(kind, name));
    return new Recount(tables.map(([, table]) => table));
  }

  /**
   * Recounts a table because one of its rows should exist, but doesn't. If the totals agree, all replicas
   * probably share the hole, and copying their tables wouldn't help.
   *
   * @throws {Damage} If the table differs from its totals, and isn't too large to find that out immediately.
   */
  doubt(kind: string): void {
    const tally = this.tallies.of(kind);
    if (tally?.damage !== undefined) this.#database.mismatch(tally.damage, undefined);
    if (tally?.expected === undefined || Math.abs(Date.now() - tally.doubtedAt) < DOUBT_INTERVAL_MS) return;
    const recount = this.recount((one) => one === kind);
    let steps = 0;
    while (steps < DOUBT_STEPS_MAX && !recount.step()) steps++;
    tally.doubtedAt = Date.now();
    tally.isDoubted = steps === DOUBT_STEPS_MAX;
  }

  /** Starts a recount of the tables that were too large for {@link doubt}. */
  takeDoubts(): Recount {
    const recount = this.recount((kind) => this.tallies.of(kind)?.isDoubted === true);
    for (const { tally } of this.#all.values()) if (tally !== undefined) tally.isDoubted = false;
    return recount;
  }

  /** Starts or resumes counting the tables that have no totals yet. */
  firstCount(): Recount {
    return new Recount([...this.#all.values()].filter(({ tally }) => tally?.isCountable));
  }

  /** Writes a row to the appropriate table. Returns the number of rows written. */
  put(row: TableRow): number {
    switch (row[0]) {
      case "records": {
        const [, table, key, body] = row;
        return body === null ? this.of(table).deleteAll([key]) : this.of(table).put(key, body);
      }
      case "live":
        return this.putLive(row[1], row[2]);
      case "arrivals": {
        const [, number, first, last, body] = row;
        return this.arrivals.put({ number, first, last, body });
      }
    }
  }

  /** Empties the `live` or `arrivals` table. Returns the number of rows written. */
  clearNumbered(table: "live" | "arrivals"): number {
    const long = table === "live" ? this.#long.deleteWhere((owner) => owner.startsWith(liveOwner(""))) : 0;
    return long + this[table].clear();
  }

  /** Writes a segment. Returns the number of rows written. */
  putLive(number: number, body: string): number {
    const { text, rows } = this.#long.split(liveOwner(number), body);
    return rows + this.live.put({ number, body: text });
  }

  /** Deletes a segment. Returns the number of rows written. */
  deleteLive(number: number): number {
    const long = this.#long.delete(liveOwner(number));
    return long + this.live.delete("number = ?", number);
  }

  liveBody(number: number): string {
    return this.#long.join(liveOwner(number), this.live.require(number).body, this.live);
  }

  /** The numbers of all segments, oldest first. */
  get liveNumbers(): readonly number[] {
    return this.live.allHeads().map(({ number }) => number);
  }

  /**
   * Reads the next chunk of records after a position, all from one table. Returns at least one unless none
   * remain.
   */
  recordsAfter(after: RecordPosition, charactersMax: number): readonly RecordRow[] {
    for (const [table, records] of this.#tables) {
      if (table < after[0]) continue;
      const first = records.first({ after: rowKeyIn(table, after) }, charactersMax);
      if (first.length > 0) return first.map(({ key, body }) => ["records", table, key, body]);
    }
    return [];
  }

  /**
   * Deletes the records after `after`, up to and including `through` or to the end. Returns the number of
   * rows written.
   */
  clearRecords(after: RecordPosition, through: RecordPosition | undefined): number {
    let rows = 0;
    for (const [table, records] of this.#tables) {
      if (table < after[0] || (through !== undefined && table > through[0])) continue;
      rows += records.clear({ after: rowKeyIn(table, after), through: through && rowKeyIn(table, through) });
    }
    return rows;
  }

  record(table: StoredTable, key: string): string | undefined {
    return this.of(table).record(key);
  }

  /** Reads the next chunk of the `live` or `arrivals` table, along with the totals of its rows. */
  numberedAfter(
    table: "live" | "arrivals",
    after: number,
    charactersMax: number,
  ): { readonly rows: readonly TableRow[]; readonly totals: Totals } {
    if (table === "arrivals") {
      const buckets = this.arrivals.chunk(after, charactersMax);
      const rows = buckets.map(
        ({ number, first, last, body }) => [table, number, first, last, body] as const,
      );
      return { rows, totals: totalsOf(buckets) };
    }
    const segments = this.live.chunk(after, charactersMax);
    const rows = segments.map(
      ({ number, body }) => [table, number, this.#long.join(liveOwner(number), body, this.live)] as const,
    );
    return { rows, totals: totalsOf(segments) };
  }

  /**
   * Checks that a reader of {@link numberedAfter} has received the whole table. Returns false if it hasn't, but
   * only because the table has changed in the meantime.
   */
  isAllOf(table: "live" | "arrivals", received: Totals): boolean {
    if (table === "live") this.#all.get("long")?.allHeads();
    if (this[table].tally?.agreesWith(received)) return true;
    this[table].allHeads();
    return false;
  }

  of(table: StoredTable): RecordTable {
    const records = this.#tables.get(table);
    if (records === undefined) throw new UnknownKind(table);
    return records;
  }
}

function liveOwner(number: number | ""): string {
  return `live\n${number}`;
}

/** The row key of a position, if it is in this table. */
function rowKeyIn(table: StoredTable, place: RecordPosition): string | undefined {
  return table === place[0] ? place[1] : undefined;
}

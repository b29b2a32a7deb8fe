/**
 * Makes one replica lose a row without a trace: the row disappears, gets another key, or reverts to an older
 * version. That replica may then be wrong until it compares its totals, but its loss must never reach another
 * replica or a finished export.
 */

import { nameOf } from "../../../src/protocol/replica-id.ts";
import type { Engine } from "../../../src/replica/engine.ts";
import { isExported } from "../../../src/replica/recounted-export.ts";
import { isRecordDamage } from "../../../src/replica/storage/damage.ts";
import { isStored } from "../../../src/replica/storage/record-kinds.ts";
import { layoutOf, recordTables } from "../../../src/replica/storage/schema.ts";
import type { Random } from "../../raft/simulation/random.ts";
import type { Disk } from "../platform.ts";
import { rowsOf, storedState, tablesOf } from "./checks.ts";
import type { Cluster } from "./cluster.ts";
import type { Report } from "./report.ts";

/** A row, with its values as SQL literals. */
interface SavedRow {
  readonly tables: string;
  readonly table: string;
  readonly where: string;
  readonly values: string;
  /** The row's contents and its body checksum. A write changes both, whereas damage changes at most one. */
  readonly marks: readonly string[];
}

const OPERATION_TABLE = /^(numbered_operations|operation_index|operation_journal)_/;

const literal = (column: string): string =>
  `iif(typeof(${column}) = 'text', 'CAST(x''' || hex(${column}) || ''' AS TEXT)', quote(${column}))`;

/** Identifies the tables that a disk is using. A repair or a replacement changes the result. */
function tablesInUse(disk: Disk): string {
  if (!tablesOf(disk).includes("state")) return "";
  return `${storedState(disk, "identity")?.incarnation} ${storedState(disk, "checkpoint")?.generation}`;
}

function savedRows(disk: Disk, table: string): readonly SavedRow[] {
  const { head = {}, keyColumns } = layoutOf(table) ?? {};
  const columns = Object.keys(head);
  const list = (names: readonly string[]): string => names.map(literal).join(" || ', ' || ");
  const key = columns.slice(0, keyColumns).map((column) => `'${column} = ' || ${literal(column)}`);
  const query = `SELECT ${key.join(" || ' AND ' || ")} AS clause, ${list([...columns, "body"])} AS contents,
    ${list(["head_checksum", "body_checksum"])} AS checksums, body_checksum FROM ${table}`;
  const tables = tablesInUse(disk);
  return rowsOf(disk, query).map(({ clause, contents, checksums, body_checksum }) => ({
    tables,
    table,
    where: `${clause}`,
    values: `${contents}, ${checksums}`,
    marks: [`${table} ${contents}`, `${table} ${clause} ${body_checksum}`],
  }));
}

export class LostRows {
  /** The number of rows that have been lost so far. */
  count = 0;
  readonly #cluster: Cluster;
  readonly #random: Random;
  readonly #report: Report;
  #saved: readonly SavedRow[] = [];
  #loss: { readonly disk: Disk; readonly tables: string; readonly kind: string } | undefined;

  constructor(cluster: Cluster, random: Random, report: Report) {
    this.#cluster = cluster;
    this.#random = random;
    this.#report = report;
  }

  /** The disk that has lost a row, until it has been repaired. */
  get disk(): Disk | undefined {
    const loss = this.#loss;
    if (loss !== undefined && tablesInUse(loss.disk) !== loss.tables) this.#loss = undefined;
    return this.#loss?.disk;
  }

  /** The running engine that has lost a row, if any. */
  get engine(): Engine | undefined {
    const { disk } = this;
    return disk && this.#cluster.engines.find((engine) => this.#cluster.diskOf(engine) === disk);
  }

  /** Whether an export recounts the table that has lost a row. */
  get isExported(): boolean {
    return isExported(this.#loss?.kind ?? "");
  }

  /** Loses a row on this disk. A second loss has to wait for the repair, because it could undo the first. */
  strike(disk: Disk): void {
    const random = this.#random;
    if (this.disk !== undefined) return;
    const { generation } = storedState(disk, "checkpoint") ?? {};
    const rows =
      generation === undefined ? [] : recordTables().map((kind) => savedRows(disk, `${kind}_${generation}`));
    // A row that has only been damaged isn't outdated, because restoring it would repair it.
    const current = new Set(rows.flat().flatMap(({ marks }) => marks));
    const outdated = this.#saved.filter(
      ({ tables, marks }) => tables === tablesInUse(disk) && !marks.some((mark) => current.has(mark)),
    );
    this.#saved = rows.flat();
    // A row is rarely outdated, so take every chance to revert one.
    const old = outdated.length > 0 ? random.pick(outdated) : undefined;
    if (old === undefined && random.chance(0.4)) return;
    const texts = rows.flatMap(([row]) =>
      row && layoutOf(row.table)?.head.place?.startsWith("TEXT") ? row.table : [],
    );
    if (old === undefined && random.chance(0.25) && this.#flipKey(disk, random.pick(texts))) return;
    // The tables of operations have rows only in some seeds, so prefer them when they do.
    const ofOperations = rows.filter(([row]) => OPERATION_TABLE.test(row?.table ?? ""));
    const prefersOperations = ofOperations.length > 0 && random.chance(0.5);
    const tables = prefersOperations ? ofOperations : rows.filter(({ length }) => length > 0);
    const row = old ?? random.pick(random.pick(tables) ?? []);
    if (row === undefined) return;

    const { table, where, values } = row;
    const [key] = Object.keys(layoutOf(table)?.head ?? {});
    const moved = `iif(typeof(${key}) = 'text', '~' || ${key}, ${key} + (1 << 40))`;
    const [what, statement] = old
      ? ["outdated rows", `INSERT OR REPLACE INTO ${table} VALUES (${values})`]
      : random.chance(0.3)
        ? ["moved rows", `UPDATE OR REPLACE ${table} SET ${key} = ${moved} WHERE ${where}`]
        : ["deleted rows", `DELETE FROM ${table} WHERE ${where}`];
    this.#lose(disk, table, what, statement);
    if (random.chance(0.5)) this.#copyFromVictim();
  }

  #lose(disk: Disk, table: string, what: string, statement: string): void {
    disk.flush();
    disk.database.exec(statement);
    this.#loss = { disk, tables: tablesInUse(disk), kind: table.replace(/_\d+$/, "") };
    this.count++;
    this.#report.count(what);
    if (OPERATION_TABLE.test(table)) this.#report.count("lost rows of operations");
    this.#report.note(`${what}: ${statement.slice(0, 300)}`);
  }

  /**
   * Flips a bit in a text key, and returns whether that was possible. SQL would move the row to its new position,
   * whereas a disk leaves it where it is, so we choose a key that stays between the same neighbors.
   */
  #flipKey(disk: Disk, table: string | undefined): boolean {
    const kind = table?.replace(/_\d+$/, "") ?? "";
    if (table === undefined || !isStored(kind)) return false;
    const last = "unicode(substr(place, -1))";
    const flipped = `substr(place, 1, length(place) - 1) || char(${last} + 1 - 2 * (${last} % 2))`;
    const neighbors = "lag(place) OVER keys AS lower, lead(place) OVER keys AS upper";
    const rows = `SELECT place, ${flipped} AS value, ${neighbors} FROM ${table} WINDOW keys AS (ORDER BY place)`;
    // SQLite's string functions stop at a NUL, so leave keys alone unless they are plain ASCII.
    const isPlain = "octet_length(place) = length(place)";
    const fits = `${isPlain} AND value > ifnull(lower, '') AND (upper IS NULL OR value < upper)`;
    const row = this.#random.pick(
      rowsOf(disk, `SELECT place, quote(place) AS key FROM (${rows}) WHERE ${fits}`),
    );
    if (row === undefined) return false;
    this.#lose(
      disk,
      table,
      "flipped keys",
      `UPDATE ${table} SET place = ${flipped} WHERE place = ${row.key}`,
    );
    // Until a write changes its neighbors, a lookup must not take the record for a missing one.
    const { tableSet } = this.engine?.store.records ?? {};
    if (tableSet !== undefined && this.#random.chance(0.5))
      this.#cluster.check(() =>
        tableSet.record(kind, String(row.place)) ? [] : ["a flipped key hides its row"],
      );
    return true;
  }

  /** Makes a healthy follower ask the victim for its tables, which would otherwise rarely happen in time. */
  #copyFromVictim(): void {
    const cluster = this.#cluster;
    const victim = this.engine;
    // Both then need a repair, so a third replica must have an up-to-date copy.
    // It could fall behind while the repairs wait for space.
    if (cluster.reliable.length < 2 || cluster.lacksSpace) return;
    const peer = this.#random.pick(
      cluster.engines.filter((one) => one !== victim && one.role === "follower"),
    );
    if (victim === undefined || peer === undefined || victim.checkpoints.index < peer.store.log.firstIndex)
      return;
    // The peer's own replacement doesn't count, because an offline victim doesn't know its address.
    if (cluster.reliable.every((one) => nameOf(one.id) === nameOf(peer.id))) return;
    cluster.check(() => {
      peer.store.markDiffering(peer.appliedIndex);
      void peer.snapshotReceiver.copyFrom(victim.id);
      return [];
    });
  }

  /** Recounts the victim's tables, which must reveal the loss and start a repair. */
  reveal(): void {
    const { engine } = this;
    if (engine === undefined) return;
    this.#cluster.check(() => {
      try {
        const recount = engine.store.records.tableSet.recount(() => true);
        while (!recount.step());
        return ["a recount has overlooked a lost row"];
      } catch (error) {
        if (!isRecordDamage(error)) throw error;
        return [];
      }
    });
  }
}

/**
 * The primary key of a record's row, which is not always the key of the record. SQLite finds an integer without reading rows,
 * but finds a text only by reading the rows that it is compared with, however large they are. An index over the keys would
 * cost a second row for each record. So tables of large records have integer keys: for tasks, the time in their ids, which
 * lets the table grow at its end, and a hash. The few ids with equal row keys share a row.
 */
import { RECORD_KINDS, type StoredTable } from "./record-kinds.ts";

/** Whether the row keys of a table are texts. Otherwise they are integers below 2^63, in decimal digits. */
export function hasTextRowKeys(table: StoredTable): boolean {
  return RECORD_KINDS[table] === "text";
}

/** Whether different records may have equal row keys. */
export function mayShareRowKeys(table: StoredTable): boolean {
  return RECORD_KINDS[table] === "time";
}

export function rowKey(table: StoredTable, key: string): string {
  return RECORD_KINDS[table] === "time" ? timeRowKey(key) : key;
}

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/i;
const MS_BITS = 43;
const HASH_BITS = 20;

function timeRowKey(id: string): string {
  return String((BigInt.asUintN(MS_BITS, BigInt(msOf(id))) << BigInt(HASH_BITS)) | BigInt(hashOf(id)));
}

/** Returns the milliseconds in a UUID of version 7. For other versions, which an import may bring, any number will do. */
function msOf(id: string): number {
  return UUID.test(id) ? Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16) : 0;
}

function hashOf(id: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < id.length; at++) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193);
  return (hash ^ (hash >>> HASH_BITS)) & (2 ** HASH_BITS - 1);
}

/** Whether the row of this task comes after a row key. For most ids the time alone decides. */
export function isTaskAfter(id: string, row_key: string): boolean {
  if (row_key === "") return true;
  const ms = msOf(id);
  const difference = ms < 2 ** MS_BITS ? ms - Number(row_key) / 2 ** HASH_BITS : 0;
  return Math.abs(difference) > 1 ? difference > 0 : isRowKeyAfter("tasks", timeRowKey(id), row_key);
}

/** Compares two row keys in SQLite's order. Every row key comes after "". */
export function isRowKeyAfter(table: StoredTable, one: string, other: string): boolean {
  if (hasTextRowKeys(table)) return compareUtf8(one, other) > 0;
  return one.length === other.length ? one > other : one.length > other.length;
}

function compareUtf8(one: string, other: string): number {
  const length = Math.min(one.length, other.length);
  for (let at = 0; at < length; at++) {
    const [a, b] = [one.charCodeAt(at), other.charCodeAt(at)];
    if (a !== b) return rank(a) - rank(b);
  }
  return one.length - other.length;
}

/** UTF-8 sorts characters that take two UTF-16 units, which are surrogates, after all others. */
function rank(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

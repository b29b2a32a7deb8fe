/**
 * Maps record keys to SQLite primary keys ("row keys").
 *
 * SQLite can look up an integer key without reading other rows, but to compare text keys, it reads each row
 * in full, however large. A separate index would cost an extra row write per record. Tables with large
 * records therefore use integer keys. For tasks, the row key combines the ID's timestamp, so that new rows
 * are appended at the end, with a hash of the ID. The rare IDs that collide share a row.
 */
import { RECORD_KINDS, type StoredTable } from "./record-kinds.ts";

/**
 * Whether a table has text row keys. Otherwise, they are integers below 2^63, represented as decimal strings.
 */
export function hasTextRowKeys(table: StoredTable): boolean {
  return RECORD_KINDS[table] === "text";
}

/** Whether row keys can collide in this table. */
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

/**
 * Extracts the millisecond timestamp from a UUIDv7. Imported tasks may have other kinds of ID, for which any
 * value will do.
 */
function msOf(id: string): number {
  return UUID.test(id) ? Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16) : 0;
}

function hashOf(id: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < id.length; at++) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193);
  return (hash ^ (hash >>> HASH_BITS)) & (2 ** HASH_BITS - 1);
}

/**
 * Whether a task's row key sorts after `rowKey`. Comparing the timestamps is usually enough, and avoids
 * hashing.
 */
export function isTaskAfter(id: string, rowKey: string): boolean {
  if (rowKey === "") return true;
  const ms = msOf(id);
  const difference = ms < 2 ** MS_BITS ? ms - Number(rowKey) / 2 ** HASH_BITS : 0;
  return Math.abs(difference) > 1 ? difference > 0 : isRowKeyAfter("tasks", timeRowKey(id), rowKey);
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

/**
 * Maps a UTF-16 code unit to its rank in UTF-8 order, in which surrogate pairs sort after all other
 * characters.
 */
function rank(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

/**
 * Defines where each kind of record is stored. To add a kind, add a line here and its type to `RecordTypes`.
 * No version bump is needed, because its table is created automatically and included in snapshots, and older
 * releases reject kinds that they don't know.
 */

import { Unreadable } from "../../protocol/versions.ts";
import type { Table } from "../../state-machine/record-store.ts";

/**
 * How a record kind is stored. `pages` is for records that are few or short-lived, which are kept in memory
 * and packed into shared rows (see record-pages.ts). Every other kind has its own table, ordered by a
 * `number` key, a `text` key, or the `time` embedded in the key (see row-keys.ts).
 */
type Layout = "pages" | "number" | "text" | "time";

/** The tables in which we store and index operations (see operation-tables.ts). The state machine never sees them. */
export const OPERATION_TABLES = ["numbered_operations", "operation_index", "operation_journal"] as const;

type Kind = Table | (typeof OPERATION_TABLES)[number];

export const RECORD_KINDS = {
  tasks: "time",
  inputs: "time",
  workers: "pages",
  events: "number",
  content: "text",
  keys: "text",
  key_order: "number",
  ended: "number",
  operations: "text",
  numbered_operations: "number",
  operation_index: "number",
  operation_journal: "number",
  operation_order: "number",
  system_events: "number",
  history: "number",
  commands: "pages",
  circuits: "pages",
  circuit_definitions: "text",
  files: "text",
  file_contents: "text",
  file_dues: "text",
  children: "text",
  graph_steps: "number",
  members: "pages",
  addresses: "pages",
  locations: "text",
  tokens: "pages",
  meta: "pages",
} as const satisfies Readonly<Record<Kind, Layout>>;

/** A record kind that has its own table. */
export type StoredTable = {
  [Name in Kind]: (typeof RECORD_KINDS)[Name] extends "pages" ? never : Name;
}[Kind];

export function isKnown(kind: string): kind is Kind {
  return Object.hasOwn(RECORD_KINDS, kind);
}

export function isStored(kind: string): kind is StoredTable {
  return isKnown(kind) && RECORD_KINDS[kind] !== "pages";
}

/** Returns the kinds that have their own table, in the order in which snapshots send them. */
export function storedTables(): readonly StoredTable[] {
  return Object.keys(RECORD_KINDS).filter(isStored).sort();
}

/** Thrown for a record kind from a newer release. Ignoring such records would lose data. */
export class UnknownKind extends Unreadable {
  constructor(kind: string) {
    super(
      `this release does not support records of kind ${kind}: upgrade this replica, which runs an older release; nothing was changed`,
    );
    this.name = "UnknownKind";
  }
}

/** Throws {@link UnknownKind} if this release doesn't support the record kind. */
export function checkKind(kind: string): void {
  if (!isKnown(kind)) throw new UnknownKind(kind);
}

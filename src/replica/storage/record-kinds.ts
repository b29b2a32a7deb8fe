/**
 * Where each kind of record is stored. A new kind is one line here, beside its type in `RecordTypes`: its table is created when
 * older state is opened, and snapshots include it, so no version has to rise. Older code refuses a kind that it does not know.
 */

import { Unreadable } from "../../protocol/versions.ts";
import type { Table } from "../../state-machine/record-store.ts";

/**
 * `pages`: records that are few or short-lived. They are kept in memory and share rows (record-pages.ts). Every other kind has a
 * table in the order of its keys, which are a `number` or any `text`, or in the order of the `time` in its keys (row-keys.ts).
 */
type Layout = "pages" | "number" | "text" | "time";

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
} as const satisfies Readonly<Record<Table, Layout>>;

/** A kind whose records have a table of their own. */
export type StoredTable = {
  [Name in Table]: (typeof RECORD_KINDS)[Name] extends "pages" ? never : Name;
}[Table];

export function isKnown(kind: string): kind is Table {
  return Object.hasOwn(RECORD_KINDS, kind);
}

export function isStored(kind: string): kind is StoredTable {
  return isKnown(kind) && RECORD_KINDS[kind] !== "pages";
}

/** In the order in which they are sent to another replica. */
export function storedTables(): readonly StoredTable[] {
  return Object.keys(RECORD_KINDS).filter(isStored).sort();
}

/** Records that only newer code knows. To go on without them would lose them. */
export class UnknownKind extends Unreadable {
  constructor(kind: string) {
    super(
      `this release does not support records of kind ${kind}: upgrade this replica, which runs an older release; nothing was changed`,
    );
    this.name = "UnknownKind";
  }
}

/** @throws {UnknownKind} */
export function checkKind(kind: string): void {
  if (!isKnown(kind)) throw new UnknownKind(kind);
}

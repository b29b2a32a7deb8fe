/**
 * Versions of the formats in which replicas store and send data. A version rises only when older code could not read the new
 * format. A new kind of record needs no new version: it gets its own table (record-kinds.ts).
 *
 * During a deployment, replicas of two releases exchange messages, log entries and rows of tables for some minutes. So one release
 * learns to read a new version, and the next release writes it. The layout of the tables is local: newer code converts it when
 * it opens them.
 */

interface VersionRange {
  /** The oldest version that this code reads. */
  readonly oldest: number;
  /** The newest version. This code writes it. */
  readonly newest: number;
}

export const VERSIONS = {
  /** Requests of one replica to another, and their answers. */
  messages: { oldest: 2, newest: 2 },
  /** Rows of the log. */
  log: { oldest: 2, newest: 2 },
  /** The tables and their columns. Version 3 added a table for bodies that are larger than a row. */
  tables: { oldest: 2, newest: 3 },
  /**
   * Rows of the tables that hold several records. They travel in snapshots. Since version 3 an index entry may also be that of
   * a task that was assigned before. Versions 4 and 5 have state of rules 8 and 9, and are written only once all
   * replicas know these: older releases then refuse the state. Later rules need no version here, because this code refuses
   * state whose rules it lacks.
   */
  pages: { oldest: 2, newest: 5 },
  /** Single records. They travel in snapshots, too. */
  records: { oldest: 1, newest: 1 },
} as const satisfies Readonly<Record<string, VersionRange>>;

/** The version of pages that hold nothing of rules 8. */
export const PLAIN_PAGES = 3;

/** The oldest version of pages that every release without these rules refuses. */
export function pagesFor(rules: number): number {
  if (rules < 8) return PLAIN_PAGES;
  return rules === 8 ? 4 : 5;
}

export type Versioned = keyof typeof VERSIONS;

/** What an operator can do about a message, and about stored data, that this code does not read. */
const REMEDIES = {
  sent: {
    older: "upgrade the replica that sent it",
    newer: "upgrade this replica, which runs an older release",
  },
  stored: {
    older:
      "export the data with the release that wrote it, and import it into a new cluster that runs this release",
    newer: "upgrade this replica, which runs an older release; nothing was changed",
  },
};

/** Data in a format that this code does not know. */
export class Unreadable extends Error {}

export class UnknownVersion extends Unreadable {
  constructor(kind: Versioned, what: string, version: unknown) {
    const { oldest, newest } = VERSIONS[kind];
    const { older, newer } = kind === "messages" ? REMEDIES.sent : REMEDIES.stored;
    const range = oldest === newest ? `version ${newest}` : `versions ${oldest} to ${newest}`;
    const remedy = typeof version === "number" && version > newest ? newer : older;
    super(`${what} has version ${JSON.stringify(version)}, but this release reads ${range}: ${remedy}`);
    this.name = "UnknownVersion";
  }
}

function versionOf(value: unknown): unknown {
  return (value as { readonly v?: unknown } | null)?.v;
}

/** Whether this code reads the version that `value` says it has. */
export function isReadable(kind: Versioned, value: unknown): boolean {
  const version = versionOf(value);
  const { oldest, newest } = VERSIONS[kind];
  return typeof version === "number" && version >= oldest && version <= newest;
}

/** @throws {UnknownVersion} unless it {@link isReadable} */
export function checkVersion(kind: Versioned, what: string, value: unknown): void {
  if (!isReadable(kind, value)) throw new UnknownVersion(kind, what, versionOf(value));
}

/**
 * Manages file records and their indexes by content and due time. A file is deleted if it has no holds or
 * references at the end of a log entry. None of these records is kept in memory.
 */

import {
  type FileRecord,
  type FileUsage,
  LISTED_TASKS_MAX,
  type StoredReference,
  storedIds,
} from "../file-records.ts";
import type { RecordTypes, Table } from "../record-store.ts";
import type { Instant, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { usageAfter } from "./file-usage.ts";

/** Reserved referrer names for circuits and for ownerless tasks. Neither is a valid token name. */
export const CIRCUITS = "(circuits)";
const NOBODY = "";
/**
 * The estimated memory of a changed record and its index entries. Part tags aren't counted, because the
 * overall file limit bounds them.
 */
const CHANGE_BYTES = 1_000;
const LISTED_TASK_BYTES = 200;

interface FileTables {
  readonly now: Instant;
  readonly rules: number;
  get<T extends Table>(table: T, key: string): RecordTypes[T] | undefined;
  put<T extends Table>(table: T, key: string, record: RecordTypes[T]): void;
  delete(table: Table, key: string): void;
  keys(table: "file_dues", after: string, limit: number): readonly string[];
}

type Content = Pick<FileRecord, "sha256" | "bytes" | "owner">;

function contentKey({ sha256, bytes, owner = NOBODY }: Content): string {
  return `${sha256} ${bytes} ${owner}`;
}

type Counts = readonly (readonly [name: string, count: number])[];
type CircuitCounts = Pick<FileRecord, "task_circuits" | "counted_from">;

function adjustCount(before: Counts, name: string, delta: number): Counts {
  const counts = new Map(before);
  counts.set(name, (counts.get(name) ?? 0) + delta);
  return [...counts].filter(([, count]) => count > 0);
}

/**
 * Returns the file's key in the due-time index, padded to sort chronologically. Returns undefined for a file
 * that is still referenced, because it can't expire.
 */
function dueKey(file: FileRecord | undefined): string | undefined {
  if (file === undefined || file.references.length > 0) return undefined;
  return `${String(file.due).padStart(16, "0")} ${file.file_id}`;
}

/** Returns the task's proof if that is a file. */
export function resultOf(task: TaskRecord | undefined): StoredReference | undefined {
  return task?.verified !== undefined
    ? ((task.proof ?? undefined) as StoredReference | undefined)
    : undefined;
}

export function referencesOf(task: TaskRecord | undefined): readonly string[] {
  const result = resultOf(task);
  return [...storedIds(task?.files), ...(result === undefined ? [] : [result.file_id])];
}

export class FileRegistry {
  /**
   * The estimated memory used by file records changed since the last checkpoint. We track it because one
   * small log entry that deletes tasks can change thousands of files.
   */
  changed_bytes = 0;
  readonly #tables: FileTables;
  /** Files that the current entry may have left unused. */
  readonly #released = new Set<string>();
  #usage: FileUsage | undefined;
  /** The cached earliest due time, because the leader reads `nextDue` after every event. */
  #first: { readonly due: Instant | undefined } | undefined;

  constructor(tables: FileTables, usage: FileUsage | undefined) {
    this.#tables = tables;
    this.#usage = usage;
  }

  /** The total usage of all files that haven't been deleted, or undefined if no file has ever been stored. */
  get usage(): FileUsage | undefined {
    return this.#usage;
  }

  /** Returns a file's record, or undefined if it doesn't exist or is marked as deleted. */
  get(fileId: string): FileRecord | undefined {
    const file = this.#tables.get("files", fileId);
    return file?.state === "deleted" ? undefined : file;
  }

  withContent(content: Content): FileRecord | undefined {
    const pointer = this.#tables.get("file_contents", contentKey(content));
    return pointer && this.get(pointer.file_id);
  }

  holds(file: FileRecord): number {
    return file.due > this.#tables.now ? file.holds : 0;
  }

  put(file: FileRecord): void {
    const { file_id } = file;
    const before = this.#tables.get("files", file_id);
    this.#tables.put("files", file_id, file);
    this.changed_bytes +=
      CHANGE_BYTES + LISTED_TASK_BYTES * ((file.tasks?.length ?? 0) + (file.task_circuits?.length ?? 0));
    this.#moveDue(file_id, dueKey(before), dueKey(file));
    const delta =
      Number(file.state !== "deleted") - Number(before !== undefined && before.state !== "deleted");
    this.#usage = usageAfter(this.#usage, before, file);
    const content = contentKey(file);
    if (delta > 0) this.#tables.put("file_contents", content, { v: 1, file_id });
    if (delta < 0 && this.#tables.get("file_contents", content)?.file_id === file_id)
      this.#tables.delete("file_contents", content);
  }

  /** Removes the record of a deleted file. */
  forget(file: FileRecord): void {
    this.#tables.delete("files", file.file_id);
    this.#moveDue(file.file_id, dueKey(file), undefined);
    this.#usage = usageAfter(this.#usage, file, undefined);
  }

  /** Records why the store has failed to remove the objects of a deleted file. */
  noteError(error: string): void {
    if (this.#usage?.undeleted !== undefined) this.#usage = { ...this.#usage, error };
  }

  #moveDue(fileId: string, from: string | undefined, to: string | undefined): void {
    if (from === to) return;
    this.#first = undefined;
    if (from !== undefined) this.#tables.delete("file_dues", from);
    if (to !== undefined) this.#tables.put("file_dues", to, { v: 1, file_id: fileId });
  }

  /** Lowers a file's count of holds. Even if it has none, the file is deleted unless something refers to it. */
  endHolds(fileId: string, count = 1): void {
    const file = this.get(fileId);
    if (file === undefined) return;
    if (file.holds > 0) this.put({ ...file, holds: Math.max(this.holds(file) - count, 0) });
    this.#released.add(fileId);
  }

  /** Updates a task's file references. Must be called whenever a task is changed or deleted. */
  taskChanged(before: TaskRecord | undefined, task: TaskRecord | undefined): void {
    if (this.#usage === undefined) return;
    const user = task ?? before;
    const named = this.#tables.rules >= RULE.namesFileUsers ? user : undefined;
    this.refer(user?.owner ?? NOBODY, referencesOf(before), referencesOf(task), named);
  }

  /** Moves the references of a task or circuit from the files `before` to the files `after`. */
  refer(
    referrer: string,
    before: readonly string[] = [],
    after: readonly string[] = [],
    task?: TaskRecord,
  ): void {
    for (const fileId of new Set([...before, ...after])) {
      const delta = Number(after.includes(fileId)) - Number(before.includes(fileId));
      const file = delta === 0 ? undefined : this.get(fileId);
      if (file === undefined) continue;
      const { tasks: known = [], ...rest } = file;
      const tasks = known.filter(([other]) => other !== task?.task_id);
      if (delta > 0 && task !== undefined) tasks.push([task.task_id, referrer]);
      const countsCircuit = task !== undefined && this.#tables.rules >= RULE.countsFileCircuits;
      this.put({
        ...rest,
        references: adjustCount(file.references, referrer, delta),
        ...(countsCircuit && this.#countedWith(file, task, delta)),
        ...(tasks.length > 0 && { tasks: tasks.slice(-LISTED_TASKS_MAX) }),
      });
      this.#released.add(fileId);
    }
  }

  /**
   * Returns the file's per-circuit counts after adding or removing a task. Removing an old task that was
   * never counted must not decrement the count for a newer one.
   */
  #countedWith(file: FileRecord, { circuit, sequence }: TaskRecord, delta: number): CircuitCounts {
    const { task_circuits = [], counted_from } = this.#circuitCounts(file);
    const isCounted = delta > 0 || sequence >= (counted_from ?? 0);
    return {
      task_circuits: isCounted ? adjustCount(task_circuits, circuit, delta) : task_circuits,
      ...(counted_from !== undefined && {
        counted_from: isCounted ? Math.min(counted_from, sequence) : counted_from,
      }),
    };
  }

  /**
   * Returns the file's per-circuit counts. For a file from before version 11, initializes them from the tasks
   * that it lists.
   */
  #circuitCounts(file: FileRecord): CircuitCounts {
    if (file.task_circuits !== undefined) return file;
    const named = (file.tasks ?? []).flatMap(([taskId]) => this.#tables.get("tasks", taskId) ?? []);
    const all = file.references.reduce(
      (sum, [referrer, count]) => sum + (referrer === CIRCUITS ? 0 : count),
      0,
    );
    const countedFrom = Math.min(Number.MAX_SAFE_INTEGER, ...named.map(({ sequence }) => sequence));
    return {
      task_circuits: named.reduce<Counts>((counts, { circuit }) => adjustCount(counts, circuit, 1), []),
      ...(all > named.length && { counted_from: countedFrom }),
    };
  }

  /**
   * Deletes files that have no holds or references. This runs at the end of each log entry, so that one item
   * of a batch can't delete a file that the next one uses.
   */
  deleteUnused(): void {
    if (this.#released.size === 0) return;
    const { now } = this.#tables;
    for (const fileId of this.#released) {
      const file = this.get(fileId);
      if (file === undefined || file.references.length > 0 || this.holds(file) > 0) continue;
      const { checked: _, unfinished: __, closed_at = now, ...rest } = file;
      this.put({ ...rest, state: "deleted", parts: [], due: now, closed_at });
    }
    this.#released.clear();
  }

  get nextDue(): Instant | undefined {
    if (this.#usage === undefined) return undefined;
    this.#first ??= { due: this.due(Number.POSITIVE_INFINITY, 1)[0]?.due };
    return this.#first.due;
  }

  /** Returns up to `limit` files that are due at `now`, earliest first. */
  due(now: Instant, limit: number): readonly FileRecord[] {
    return this.#tables.keys("file_dues", "", limit).flatMap((key) => {
      const [due, fileId = ""] = key.split(" ");
      return Number(due) > now ? [] : (this.#tables.get("files", fileId) ?? []);
    });
  }
}

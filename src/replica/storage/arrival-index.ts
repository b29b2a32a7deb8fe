/** Ids of tasks in their order of arrival, 512 to a row. An SQL index would cost a row for each task. */
import { checkVersion, PLAIN_PAGES } from "../../protocol/versions.ts";
import type { TableSet } from "./table-set.ts";

const BUCKET_TASKS = 512;

export interface Arrival {
  readonly sequence: number;
  readonly task_id: string;
}

interface Bucket {
  readonly number: number;
  /** Sequences of its first and last task. */
  readonly first: number;
  readonly last: number;
}

export class ArrivalIndex {
  readonly #sql: SqlStorage;
  readonly #name: string;
  /** Oldest first, without the newest one. */
  readonly #full: Bucket[] = [];
  #newest: Arrival[] = [];
  #number = 1;
  #changed = false;
  #passed = 0;

  constructor(sql: SqlStorage, { arrivals }: TableSet) {
    this.#sql = sql;
    this.#name = arrivals;
    const rows = sql.exec<Record<keyof Bucket, number>>(
      `SELECT number, first, last FROM ${this.#name} ORDER BY number`,
    );
    for (const { number, first, last } of rows) this.#full.push({ number, first, last });
    const newest = this.#full.pop();
    if (newest === undefined) return;
    this.#number = newest.number;
    this.#newest = this.#read(newest);
  }

  /** Sequences never go backwards. */
  add(arrival: Arrival): void {
    const last = this.#newest.at(-1);
    if (last !== undefined && arrival.sequence < last.sequence) {
      throw new Error(`task ${arrival.task_id} arrives as ${arrival.sequence}, after ${last.sequence}`);
    }
    this.#newest.push(arrival);
    this.#changed = true;
  }

  /** A task was deleted. Usually the oldest ones are deleted first. */
  removed(sequence: number): void {
    this.#passed = Math.max(this.#passed, sequence);
  }

  /** Tasks that arrived before `before`, newest first. Some of them may be deleted. */
  *newest(before: number): Iterable<Arrival> {
    yield* backwards(this.#newest, before);
    for (let at = this.#full.length - 1; at >= 0; at--) {
      const bucket = this.#full[at];
      if (bucket !== undefined && bucket.first < before) yield* backwards(this.#read(bucket), before);
    }
  }

  /** Tasks that arrived after `after`, oldest first. Some of them may be deleted. */
  oldest(after: number, limit: number): readonly Arrival[] {
    const found: Arrival[] = [];
    const take = (arrivals: readonly Arrival[]): void => {
      for (const arrival of arrivals)
        if (arrival.sequence > after && found.length < limit) found.push(arrival);
    };
    for (const bucket of this.#full)
      if (bucket.last > after && found.length < limit) take(this.#read(bucket));
    take(this.#newest);
    return found;
  }

  /** Writes new arrivals, and deletes the oldest bucket if none of its tasks `exists`. */
  write(exists: (task_id: string) => boolean): number {
    let rows = 0;
    while (this.#newest.length > BUCKET_TASKS) {
      const tasks = this.#newest.slice(0, BUCKET_TASKS);
      rows += this.#put(tasks);
      this.#full.push({ number: this.#number, first: sequence(tasks, 0), last: sequence(tasks, -1) });
      this.#number++;
      this.#newest = this.#newest.slice(BUCKET_TASKS);
    }
    if (this.#changed) rows += this.#put(this.#newest);
    this.#changed = false;
    return rows + this.#drop(exists);
  }

  #drop(exists: (task_id: string) => boolean): number {
    const oldest = this.#full[0];
    if (oldest === undefined || this.#passed < oldest.last) return 0;
    if (this.#read(oldest).some(({ task_id }) => exists(task_id))) return 0;
    this.#full.shift();
    return this.#sql.exec(`DELETE FROM ${this.#name} WHERE number = ?`, oldest.number).rowsWritten;
  }

  #put(tasks: readonly Arrival[]): number {
    return this.#sql.exec(
      `INSERT OR REPLACE INTO ${this.#name} (number, first, last, body) VALUES (?, ?, ?, ?)`,
      this.#number,
      sequence(tasks, 0),
      sequence(tasks, -1),
      JSON.stringify({
        v: PLAIN_PAGES,
        tasks: tasks.map((task) => [task.sequence, task.task_id]),
      }),
    ).rowsWritten;
  }

  #read({ number }: Bucket): Arrival[] {
    const row = this.#sql
      .exec<{ body: string }>(`SELECT body FROM ${this.#name} WHERE number = ?`, number)
      .toArray()[0];
    if (row === undefined) throw new Error(`bucket ${number} of ${this.#name} is gone`);
    const bucket = JSON.parse(row.body) as {
      readonly v: number;
      readonly tasks: readonly [number, string][];
    };
    checkVersion("pages", `bucket ${number} of ${this.#name}`, bucket);
    return bucket.tasks.map(([sequence, task_id]) => ({ sequence, task_id }));
  }
}

function sequence(tasks: readonly Arrival[], at: number): number {
  return tasks.at(at)?.sequence ?? 0;
}

function* backwards(arrivals: readonly Arrival[], before: number): Iterable<Arrival> {
  for (let at = arrivals.length - 1; at >= 0; at--) {
    const arrival = arrivals[at];
    if (arrival !== undefined && arrival.sequence < before) yield arrival;
  }
}

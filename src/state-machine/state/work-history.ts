/**
 * The work of the group in every minute of the last day and every hour of the last 30 days: tasks by circuit, and how long they
 * waited and were proved. The time is that of the log entries. The current step is counted in memory, and each checkpoint writes
 * the record with its page, which has several steps. The places of the pages form a ring, so nothing has to be deleted.
 */

import type { Records } from "../record-store.ts";
import type { HistoryRecord, HistoryStep, Instant, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";

/** The bounds reach from a tenth of a second to an hour. Records have one count for each bound, and one for longer times. */
export const DURATION_BOUNDS_MS = [
  100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 120_000, 300_000, 900_000, 3_600_000,
] as const;
const BINS = DURATION_BOUNDS_MS.length + 1;

/** Positions in the counts of a circuit. */
export const COUNTED = {
  submitted: 0,
  completed: 1,
  failed: 2,
  lost: 3,
  /** `waiting` and `proving` are the positions of the first bin of a histogram. */
  waiting: 4,
  proving: 4 + BINS,
  end: 4 + 2 * BINS,
} as const;

/** Further bounds for the time of proofs. Their counts follow `COUNTED.end`, and a record has them up to the last that is not 0. */
export const FINE_BOUNDS_MS: readonly number[] = [
  ...Array.from({ length: 30 }, (_, tenth) => 100 * (tenth + 1)),
  ...[3.5, 4, 4.5, 6, 7, 8, 9, 12, 15, 20, 25, 40, 50, 90].map((seconds) => 1_000 * seconds),
  ...[3, 4, 7, 10, 20, 30, 45].map((minutes) => 60_000 * minutes),
].filter((bound) => !DURATION_BOUNDS_MS.some((coarse) => coarse === bound));
export const COUNTS_MAX = COUNTED.end + FINE_BOUNDS_MS.length;

/** Stands for all circuits that have no counts of their own. */
export const OTHERS = "";
/** A step that has ended keeps so many circuits. The others are counted together, because a page is written again and again. */
export const CIRCUITS_MAX = 16;
/** The current step counts so many circuits separately. */
const CURRENT_CIRCUITS_MAX = 1_000;

interface Scale {
  readonly step_ms: number;
  /** The number of steps that can be read. */
  readonly kept: number;
  readonly page_steps: number;
  /** Key of the first page's place. */
  readonly first_key: number;
}
type StepName = HistoryRecord["step"];
export const SCALES: Readonly<Record<StepName, Scale>> = {
  minute: { step_ms: 60_000, kept: 1_440, page_steps: 15, first_key: 0 },
  hour: { step_ms: 3_600_000, kept: 720, page_steps: 24, first_key: 100 },
};

type HistoryRecords = Pick<Records, "get" | "put">;
type Counts = readonly number[];

/** The `max` circuits with the most tasks. */
export function busiest(
  tasks: Iterable<readonly [circuit: string, tasks: number]>,
  max: number,
): readonly string[] {
  return Array.from(tasks)
    .filter(([circuit]) => circuit !== OTHERS)
    .sort(([a, many], [b, more]) => more - many || (a < b ? -1 : 1))
    .slice(0, max)
    .map(([circuit]) => circuit);
}

export function tasksIn(counts: Counts): number {
  return counts.slice(0, COUNTED.waiting).reduce((sum, count) => sum + count, 0);
}

function copyOf(circuits: ReadonlyMap<string, Counts>): HistoryStep["circuits"] {
  return Array.from(circuits, ([circuit, counts]) => [circuit, [...counts]]);
}

function limited(circuits: ReadonlyMap<string, Counts>): HistoryStep["circuits"] {
  if (circuits.size <= CIRCUITS_MAX) return copyOf(circuits);
  const tasks = Array.from(circuits, ([circuit, counts]) => [circuit, tasksIn(counts)] as const);
  const named = busiest(tasks, CIRCUITS_MAX);
  const others = new Array<number>(COUNTED.end).fill(0);
  for (const [circuit, counts] of circuits) {
    if (named.includes(circuit)) continue;
    for (const [at, count] of counts.entries()) others[at] = (others[at] ?? 0) + count;
  }
  return [...named.map((circuit) => [circuit, circuits.get(circuit) ?? []] as const), [OTHERS, others]];
}

class Series {
  readonly #records: HistoryRecords;
  readonly #name: StepName;
  readonly #scale: Scale;
  /** The current step, counted since 1970. */
  #step: number;
  /** The other steps of its page. Later ones come from an import. */
  #others: readonly HistoryStep[] = [];
  #circuits = new Map<string, number[]>();
  /** The current step has counts that are in no record. */
  #changed = false;

  constructor(records: HistoryRecords, name: StepName, now: Instant) {
    this.#records = records;
    this.#name = name;
    this.#scale = SCALES[name];
    this.#step = Math.floor(now / this.#scale.step_ms);
    this.#load();
  }

  #load(): void {
    const steps = this.#stored(this.#page)?.steps ?? [];
    this.#others = steps.filter(({ number }) => number !== this.#step);
    const current = steps.find(({ number }) => number === this.#step)?.circuits ?? [];
    this.#circuits = new Map(current.map(([circuit, counts]) => [circuit, [...counts]]));
  }

  get #page(): number {
    return this.#pageOf(this.#step);
  }

  #pageOf(step: number): number {
    return Math.floor(step / this.#scale.page_steps);
  }

  #key(page: number): string {
    const { kept, page_steps, first_key } = this.#scale;
    return String(first_key + (page % (kept / page_steps + 1)));
  }

  /** Returns a stored page; undefined if another page has its place in the ring. */
  #stored(page: number): HistoryRecord | undefined {
    const record = this.#records.get("history", this.#key(page));
    return record?.page === page ? record : undefined;
  }

  advance(now: Instant): void {
    const step = Math.floor(now / this.#scale.step_ms);
    if (step === this.#step) return;
    if (this.#changed || this.#circuits.size > CIRCUITS_MAX) this.#put(limited(this.#circuits));
    this.#step = step;
    this.#load();
  }

  count(circuit: string, at: number): void {
    const counts = this.#circuits.get(circuit) ?? this.#add(circuit);
    while (counts.length < at) counts.push(0);
    counts[at] = (counts[at] ?? 0) + 1;
    this.#changed = true;
  }

  #add(given: string): number[] {
    const circuit = this.#circuits.size < CURRENT_CIRCUITS_MAX ? given : OTHERS;
    const counts = this.#circuits.get(circuit) ?? new Array<number>(COUNTED.end).fill(0);
    this.#circuits.set(circuit, counts);
    return counts;
  }

  store(): void {
    if (this.#changed) this.#put(copyOf(this.#circuits));
  }

  #put(circuits: HistoryStep["circuits"]): void {
    this.#changed = false;
    this.#records.put("history", this.#key(this.#page), this.#record(circuits));
  }

  #record(circuits: HistoryStep["circuits"]): HistoryRecord {
    const step = this.#step;
    const steps = [
      ...this.#others.filter(({ number }) => number < step),
      ...(circuits.length === 0 ? [] : [{ number: step, circuits }]),
      ...this.#others.filter(({ number }) => number > step),
    ];
    return { v: 1, step: this.#name, page: this.#page, steps };
  }

  /** The pages with the steps from `first` to `last`, oldest first. */
  *pages(first: number, last: number): Iterable<HistoryRecord> {
    for (let page = this.#pageOf(first); page <= this.#pageOf(last); page++) {
      const record = page === this.#page ? this.#record(limited(this.#circuits)) : this.#stored(page);
      if (record !== undefined && record.steps.length > 0) yield record;
    }
  }

  restore(record: HistoryRecord): void {
    this.#records.put("history", this.#key(record.page), record);
    this.#load();
  }
}

export class WorkHistory {
  readonly #series: Readonly<Record<StepName, Series>>;

  /** @param now time of the last log entry that the records include */
  constructor(records: HistoryRecords, now: Instant) {
    this.#series = {
      minute: new Series(records, "minute", now),
      hour: new Series(records, "hour", now),
    };
  }

  advance(now: Instant): void {
    this.#series.minute.advance(now);
    this.#series.hour.advance(now);
  }

  taskChanged(before: TaskRecord | undefined, task: TaskRecord, now: Instant, rules: number): void {
    const { circuit, status } = task;
    if (before === undefined) {
      this.#count(circuit, COUNTED.submitted);
      return;
    }
    if (task.losses > before.losses) this.#count(circuit, COUNTED.lost);
    if (before.grants === 0 && task.grants === 1) {
      const waited_ms = now - Math.max(task.created_at, task.not_before ?? 0);
      this.#count(circuit, COUNTED.waiting + binOf(waited_ms));
    }
    if (status === before.status) return;
    if (status === "failed") this.#count(circuit, COUNTED.failed);
    if (status !== "completed") return;
    this.#count(circuit, COUNTED.completed);
    // A load says nothing about how long the circuit's proofs take.
    const attempt = task.attempts.find(({ outcome }) => outcome === "completed");
    if (attempt?.load_allowance_ms) return;
    const held_ms = now - (task.started_at ?? now);
    // A short proof can begin and end between two heartbeats, so only its worker knows how long the task had waited there.
    const at = rules >= RULE.finerHistory ? placeOfProof(attempt?.proved_ms ?? held_ms) : undefined;
    this.#count(circuit, at ?? COUNTED.proving + binOf(held_ms));
  }

  #count(circuit: string, at: number): void {
    this.#series.minute.count(circuit, at);
    this.#series.hour.count(circuit, at);
  }

  /** Writes the counts to their records. */
  store(): void {
    this.#series.minute.store();
    this.#series.hour.store();
  }

  /** Steps from `first` to `last`, counted since 1970, oldest first. Those without tasks are left out. */
  *steps(name: StepName, first: number, last: number): Iterable<HistoryStep> {
    for (const { steps } of this.#series[name].pages(first, last))
      for (const step of steps) if (step.number >= first && step.number <= last) yield step;
  }

  /** All pages that are kept at `now`. */
  *pages(now: Instant): Iterable<HistoryRecord> {
    for (const [name, { step_ms, kept }] of Object.entries(SCALES)) {
      const last = Math.floor(now / step_ms);
      yield* this.#series[name as StepName].pages(last - kept + 1, last);
    }
  }

  /** Imports a page of another group. This group must not have had tasks. */
  restore(record: HistoryRecord): void {
    this.#series[record.step].restore(record);
  }
}

function placeOfProof(ms: number): number {
  const [coarse, fine] = [binOf(ms), FINE_BOUNDS_MS.findIndex((bound) => ms <= bound)];
  const is_closer = (FINE_BOUNDS_MS[fine] ?? Infinity) < (DURATION_BOUNDS_MS[coarse] ?? Infinity);
  return is_closer ? COUNTED.end + fine : COUNTED.proving + coarse;
}

function binOf(ms: number): number {
  const bin = DURATION_BOUNDS_MS.findIndex((bound) => ms <= bound);
  return bin < 0 ? BINS - 1 : bin;
}

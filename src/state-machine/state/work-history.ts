/**
 * Tracks task counts, waiting times and proving times per circuit, for each minute of the last day and each
 * hour of the last 30 days. Time is taken from log entries.
 *
 * Each minute or hour is a "step", and several steps are stored together as a page. The current step is
 * counted in memory, and its page is written at each checkpoint. Pages reuse their keys as a ring buffer, so
 * nothing has to be deleted.
 */

import type { Records } from "../record-store.ts";
import type { HistoryRecord, HistoryStep, Instant, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";

/**
 * Histogram bounds, from 100 ms to one hour. Records store a count for each bound, plus one for longer
 * durations.
 */
export const DURATION_BOUNDS_MS = [
  100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 120_000, 300_000, 900_000, 3_600_000,
] as const;
const BINS = DURATION_BOUNDS_MS.length + 1;

/** Offsets into a circuit's array of counts. */
export const COUNTED = {
  submitted: 0,
  completed: 1,
  failed: 2,
  lost: 3,
  /** `waiting` and `proving` are the offsets of each histogram's first bin. */
  waiting: 4,
  proving: 4 + BINS,
  end: 4 + 2 * BINS,
} as const;

/**
 * Additional, finer bounds for proving times. Their counts start at `COUNTED.end`, and trailing zeros aren't
 * stored.
 */
export const FINE_BOUNDS_MS: readonly number[] = [
  ...Array.from({ length: 30 }, (_, tenth) => 100 * (tenth + 1)),
  ...[3.5, 4, 4.5, 6, 7, 8, 9, 12, 15, 20, 25, 40, 50, 90].map((seconds) => 1_000 * seconds),
  ...[3, 4, 7, 10, 20, 30, 45].map((minutes) => 60_000 * minutes),
].filter((bound) => !DURATION_BOUNDS_MS.some((coarse) => coarse === bound));
export const COUNTS_MAX = COUNTED.end + FINE_BOUNDS_MS.length;

/** The name under which we aggregate circuits that aren't counted individually. */
export const OTHERS = "";
/**
 * The maximum number of circuits stored individually for a finished step. The rest are aggregated to keep
 * pages small, because they are rewritten often.
 */
export const CIRCUITS_MAX = 16;
/** The maximum number of circuits counted individually in the current step. */
const CURRENT_CIRCUITS_MAX = 1_000;

interface Scale {
  readonly step_ms: number;
  /** How many steps are retained. */
  readonly kept: number;
  readonly page_steps: number;
  /** The record key of the ring buffer's first page. */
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
  /** The current step, in minutes or hours since the Unix epoch. */
  #step: number;
  /** The other steps on the current page. After an import, some may be later than the current step. */
  #others: readonly HistoryStep[] = [];
  #circuits = new Map<string, number[]>();
  /** Whether the current step has unsaved counts. */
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

  /** Returns a stored page, or undefined if its slot in the ring is empty or holds a different page. */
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

  /** Yields the pages that cover steps `first` through `last`, oldest first. */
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

  /** @param now The timestamp of the last log entry reflected in the records. */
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
      const waitedMs = now - Math.max(task.created_at, task.not_before ?? 0);
      this.#count(circuit, COUNTED.waiting + binOf(waitedMs));
    }
    if (status === before.status) return;
    if (status === "failed") this.#count(circuit, COUNTED.failed);
    if (status !== "completed") return;
    this.#count(circuit, COUNTED.completed);
    // Skip attempts that loaded a key, because they would distort the circuit's proving times.
    const attempt = task.attempts.find(({ outcome }) => outcome === "completed");
    if (attempt?.load_allowance_ms) return;
    const heldMs = now - (task.started_at ?? now);
    // Prefer the worker's reported time. A short proof can start and finish between two heartbeats, so we
    // can't tell how much of the lease was spent waiting.
    const at = rules >= RULE.finerHistory ? provingBin(attempt?.proved_ms ?? heldMs) : undefined;
    this.#count(circuit, at ?? COUNTED.proving + binOf(heldMs));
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

  /** Yields the steps numbered `first` through `last`, oldest first, omitting those without tasks. */
  *steps(name: StepName, first: number, last: number): Iterable<HistoryStep> {
    for (const { steps } of this.#series[name].pages(first, last))
      for (const step of steps) if (step.number >= first && step.number <= last) yield step;
  }

  /** Whether any retained hour counts a proof of the circuit. */
  hasProof(circuit: string, now: Instant): boolean {
    const last = Math.floor(now / SCALES.hour.step_ms);
    return Iterator.from(this.steps("hour", last - SCALES.hour.kept + 1, last)).some(({ circuits }) =>
      circuits.some(([name, counts]) => name === circuit && (counts[COUNTED.completed] ?? 0) > 0),
    );
  }

  /** Yields all pages that are within the retention period at `now`. */
  *pages(now: Instant): Iterable<HistoryRecord> {
    for (const [name, { step_ms, kept }] of Object.entries(SCALES)) {
      const last = Math.floor(now / step_ms);
      yield* this.#series[name as StepName].pages(last - kept + 1, last);
    }
  }

  /** Imports a page from another cluster. This cluster must not have had any tasks yet. */
  restore(record: HistoryRecord): void {
    this.#series[record.step].restore(record);
  }
}

function provingBin(ms: number): number {
  const [coarse, fine] = [binOf(ms), FINE_BOUNDS_MS.findIndex((bound) => ms <= bound)];
  const isCloser = (FINE_BOUNDS_MS[fine] ?? Infinity) < (DURATION_BOUNDS_MS[coarse] ?? Infinity);
  return isCloser ? COUNTED.end + fine : COUNTED.proving + coarse;
}

function binOf(ms: number): number {
  const bin = DURATION_BOUNDS_MS.findIndex((bound) => ms <= bound);
  return bin < 0 ? BINS - 1 : bin;
}

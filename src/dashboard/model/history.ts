/** The history of the cluster's work, as the plots and their tables need it. */
import type { CircuitHistory, History } from "../../api/history.ts";
import { DAY, HOUR, MINUTE, roundDuration } from "./plot.ts";

interface Range {
  readonly title: string;
  readonly step: History["step"];
  readonly seconds: number;
  /** Length of a bar of the plots. */
  readonly bar: number;
  /** Length of a row of the table. */
  readonly row: number;
}

export const ranges = {
  hour: { title: "1 h", step: "minute", seconds: HOUR, bar: MINUTE, row: 5 * MINUTE },
  day: { title: "24 h", step: "minute", seconds: DAY, bar: 15 * MINUTE, row: HOUR },
  month: { title: "30 days", step: "hour", seconds: 30 * DAY, bar: 6 * HOUR, row: DAY },
} as const satisfies Readonly<Record<string, Range>>;
export type RangeName = keyof typeof ranges;

type Column = readonly number[];

/** Work of one circuit or of several. A column without tasks is empty. */
export type Work = Pick<CircuitHistory, "completed" | "failed" | "waiting" | "proving">;

export function sum(column: Column): number {
  return column.reduce((all, value) => all + value, 0);
}

function added(columns: readonly Column[]): number[] {
  const length = Math.max(0, ...columns.map((column) => column.length));
  return Array.from({ length }, (_, at) => sum(columns.map((column) => column[at] ?? 0)));
}

/** The work of all circuits together. */
export function together(circuits: readonly Work[], bounds: Column): Work {
  const times = (of: "waiting" | "proving") =>
    [...bounds, Number.POSITIVE_INFINITY].map((_, at) => added(circuits.map((one) => one[of][at] ?? [])));
  return {
    completed: added(circuits.map(({ completed }) => completed)),
    failed: added(circuits.map(({ failed }) => failed)),
    waiting: times("waiting"),
    proving: times("proving"),
  };
}

/** Returns the history in longer steps. */
export function inSteps(history: History, seconds: number): History {
  const starts = history.times.map((time) => Math.floor(time / seconds) * seconds);
  const times = [...new Set(starts)];
  const place = new Map(times.map((time, at) => [time, at]));
  const longer = (column: Column): number[] => {
    if (column.length === 0) return [];
    const result = times.map(() => 0);
    for (const [at, start] of starts.entries()) {
      const to = place.get(start) ?? 0;
      result[to] = (result[to] ?? 0) + (column[at] ?? 0);
    }
    return result;
  };
  const circuits = history.circuits.map((circuit) => ({
    ...circuit,
    submitted: longer(circuit.submitted),
    completed: longer(circuit.completed),
    failed: longer(circuit.failed),
    lost: longer(circuit.lost),
    waiting: circuit.waiting.map(longer),
    proving: circuit.proving.map(longer),
  }));
  return { ...history, times, circuits };
}

/**
 * The time within which this share of the tasks was done. The history has only the numbers of tasks up to each bound, so the answer is a
 * bound: some of the tasks may have been faster, and none was slower.
 *
 * @returns ms; infinite above the last bound; undefined without tasks
 */
export function quantile(counts: Column, bounds: Column, share: number): number | undefined {
  const wanted = share * sum(counts);
  if (wanted === 0) return undefined;
  let before = 0;
  const at = counts.findIndex((count) => {
    before += count;
    return before >= wanted;
  });
  return bounds[at] ?? Number.POSITIVE_INFINITY;
}

/** A quantile as text: `2.5 s`, or `over 1 h` above the last bound. */
export function boundWords(ms: number, bounds: Column): string {
  const last = bounds.at(-1) ?? 0;
  return ms > last ? `over ${roundDuration(last)}` : roundDuration(ms);
}

/** The quantile in every step; null without tasks. */
export function quantiles(durations: readonly Column[], bounds: Column, share: number): (number | null)[] {
  const length = Math.max(0, ...durations.map((column) => column.length));
  return Array.from({ length }, (_, at) => {
    const counts = durations.map((column) => column[at] ?? 0);
    return quantile(counts, bounds, share) ?? null;
  });
}

/** The quantile over all steps. */
export function overall(durations: readonly Column[], bounds: Column, share: number): number | undefined {
  return quantile(durations.map(sum), bounds, share);
}

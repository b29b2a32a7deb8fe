/** Shapes and labels of plots. A step of time is one unit wide, and the whole height is 100. */
const HEIGHT = 100;
const GAP = 0.1;

/** The end of a scale for numbers: a round number whose half is round as well. */
export function scaleEnd(max: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(max, 2)));
  const factor = [1, 2, 4, 6, 8].find((one) => one * power >= max && (one > 1 || power > 1)) ?? 10;
  return factor * power;
}

const SECOND_MS = 1_000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;

/** The end of a scale for durations: it and its half are whole seconds, minutes or hours. */
export function durationScaleEnd(max_ms: number): number {
  if (max_ms <= 10 * SECOND_MS) return scaleEnd(max_ms);
  const ends = [20 * SECOND_MS, MINUTE_MS, ...[2, 4, 10, 20, 60].map((minutes) => minutes * MINUTE_MS)];
  return ends.find((end) => end >= max_ms) ?? HOUR_MS * scaleEnd(max_ms / HOUR_MS);
}

/** `2.5 s`, `15 min`: a round duration, without a smaller unit. */
export function roundDuration(ms: number): string {
  if (ms < SECOND_MS) return `${ms} ms`;
  if (ms < MINUTE_MS) return `${ms / SECOND_MS} s`;
  return ms < HOUR_MS ? `${ms / MINUTE_MS} min` : `${ms / HOUR_MS} h`;
}

/** Bars that stand on those of `below`. */
export function barsPath(values: readonly (number | null)[], below: readonly number[], end: number): string {
  return values
    .map((value, at) => {
      if (value === null || value === 0) return "";
      const bottom = HEIGHT * (1 - (below[at] ?? 0) / end);
      return `M${at + GAP} ${bottom}h${1 - 2 * GAP}v${(-HEIGHT * value) / end}h${2 * GAP - 1}z`;
    })
    .join("");
}

function middle(at: number, value: number, end: number): string {
  return `${at + 0.5} ${HEIGHT * (1 - value / end)}`;
}

/** A line through the middle of the steps, with gaps where there is no value. */
export function linePath(values: readonly (number | null)[], end: number): string {
  return values
    .map((value, at) =>
      value === null ? "" : `${(values[at - 1] ?? null) === null ? "M" : "L"}${middle(at, value, end)}`,
    )
    .join("");
}

/** Dots for values without neighbours, which a line does not show. */
export function dotsPath(values: readonly (number | null)[], end: number): string {
  const isAlone = (at: number) => (values[at - 1] ?? null) === null && (values[at + 1] ?? null) === null;
  return values
    .map((value, at) => (value === null || !isAlone(at) ? "" : `M${middle(at, value, end)}h0`))
    .join("");
}

export const MINUTE = 60;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
const DISTANCES = [5 * MINUTE, 10 * MINUTE, 15 * MINUTE, 30 * MINUTE, HOUR, 3 * HOUR, 6 * HOUR, DAY, 5 * DAY];
const LABELS_MAX = 7;

export interface TimeLabel {
  /** Number of the step. */
  readonly at: number;
  readonly time: number;
  /** The labels are days. */
  readonly isDay: boolean;
}

/** @param offset of the time zone, in seconds: days begin at local midnight */
export function timeLabels(times: readonly number[], offset: number): readonly TimeLabel[] {
  const [first = 0] = times;
  const seconds = (times.at(-1) ?? first) - first;
  const distance = DISTANCES.find((one) => seconds / one < LABELS_MAX) ?? 10 * DAY;
  return times.flatMap((time, at) =>
    (time + offset) % distance === 0 ? [{ at, time, isDay: distance >= DAY }] : [],
  );
}

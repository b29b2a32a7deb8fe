/**
 * Formats numbers and times for display. Dates and times use the reader's locale, while numbers use English
 * formatting to match the surrounding text.
 */

import { count, duration, plural, roughDuration } from "../../api/quantities.ts";

export { count, duration, plural, roughDuration };

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

/** Formats a number compactly for tight spaces, such as `12.3K`. */
export function shortCount(value: number): string {
  return value < 10_000 ? count(value) : compact.format(value);
}

/**
 * Formats a relative time, such as `now` or `3 min ago`. After a day, it switches to a date such as `Dec 4`.
 */
export function age(time: number, now: number): string {
  const ms = now - time;
  if (ms < 5_000) return "now";
  return ms < 86_400_000 ? `${roughDuration(ms)} ago` : shortDay(time);
}

/** Formats how long something has been running, such as `just started` or `for 3 min`. */
export function runningTime(start: number, now: number): string {
  const ms = now - start;
  return ms < 5_000 ? "just started" : `for ${roughDuration(ms)}`;
}

function formatter(options: Intl.DateTimeFormatOptions): (time: number) => string {
  const format = new Intl.DateTimeFormat(undefined, options);
  return (time) => format.format(time);
}

/** Formats a date like `Dec 4`. */
export const shortDay = formatter({ day: "numeric", month: "short" });
/** Formats a date like `Dec 4, 2026`. */
export const day = formatter({ dateStyle: "medium" });
/** Formats a time like `8:04 PM` or `20:04`. */
export const shortClock = formatter({ timeStyle: "short" });
/** Formats the time of day, including seconds. */
export const clock = formatter({ timeStyle: "medium" });
/** Formats a timestamp like `Dec 4, 2026, 8:04 PM`. */
export const dayAndClock = formatter({ dateStyle: "medium", timeStyle: "short" });
/** Formats the date and time, including seconds. */
export const exactTime = formatter({ dateStyle: "medium", timeStyle: "medium" });

/** Formats the time of day, adding the date if it isn't today. */
export function moment(time: number, now: number, seconds = false): string {
  const shown = seconds ? clock(time) : shortClock(time);
  const isToday = new Date(time).toDateString() === new Date(now).toDateString();
  return isToday ? shown : `${shortDay(time)}, ${shown}`;
}

/** Abbreviates an ID or hash by replacing its middle with an ellipsis. */
export function abbreviate(text: string): string {
  return text.length <= 14 ? text : `${text.slice(0, 8)}…${text.slice(-4)}`;
}

export function replicaNumber(name: string): string {
  return name.replace(/^coordinator-/, "");
}

/** Joins clauses, such as the API's warnings, into sentences. A name such as `coordinator-1` keeps its case. */
export function sentences(clauses: readonly string[]): string {
  return clauses
    .map((clause) => clause.replace(/^[a-z](?=[a-z']* )/, (first) => first.toUpperCase()))
    .map((clause) => (/[.?]$/.test(clause) ? clause : `${clause}.`))
    .join(" ");
}

/**
 * Formats numbers and times for display. Dates and times use the reader's locale, while numbers use English
 * formatting to match the surrounding text.
 */

const number = new Intl.NumberFormat("en");
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

export function count(value: number): string {
  return number.format(value);
}

/** Formats a number compactly for tight spaces, such as `12.3K`. */
export function shortCount(value: number): string {
  return value < 10_000 ? count(value) : compact.format(value);
}

export function plural(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}

/** Formats a duration, such as `38 ms`, `1.24 s`, `12 min` or `4 days`. */
export function duration(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  const seconds = ms / 1_000;
  if (seconds < 10) return `${seconds.toFixed(2)} s`;
  if (seconds < 60) return `${seconds.toFixed(1)} s`;
  const minutes = seconds / 60;
  if (minutes < 60)
    return minutes < 10
      ? `${Math.floor(minutes)} min ${Math.floor(seconds % 60)} s`
      : `${Math.floor(minutes)} min`;
  const hours = minutes / 60;
  if (hours < 48)
    return hours < 10 ? `${Math.floor(hours)} h ${Math.floor(minutes % 60)} min` : `${Math.floor(hours)} h`;
  return `${Math.floor(hours / 24)} days`;
}

/**
 * Formats a duration coarsely, such as `12 s`, `3 min` or `4 days`. Use it for durations that keep growing on
 * screen.
 */
export function roughDuration(ms: number): string {
  const seconds = ms / 1_000;
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 48 * 3_600) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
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

export function bytes(value: number): string {
  if (value < 1_000) return `${value} B`;
  if (value < 1_000_000) return `${(value / 1_000).toFixed(0)} kB`;
  if (value < 1_000_000_000) return `${(value / 1_000_000).toFixed(1)} MB`;
  return `${(value / 1_000_000_000).toFixed(2)} GB`;
}

/** Abbreviates an ID or hash by replacing its middle with an ellipsis. */
export function abbreviate(text: string): string {
  return text.length <= 14 ? text : `${text.slice(0, 8)}…${text.slice(-4)}`;
}

export function replicaNumber(name: string): string {
  return name.replace(/^coordinator-/, "");
}

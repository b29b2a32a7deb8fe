/** Numbers and times as the page shows them. Clocks and dates have the form of the reader's locale, numbers that of the English text. */

const number = new Intl.NumberFormat("en");
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

export function count(value: number): string {
  return number.format(value);
}

/** Writes a number like `12.3K`, where a long one has no room. */
export function shortCount(value: number): string {
  return value < 10_000 ? count(value) : compact.format(value);
}

export function plural(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}

/** `38 ms`, `1.24 s`, `12 min`, `3 h`, `4 days` */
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

/** Writes a duration like `12 s`, `3 min`, `2 h` or `4 days`. It is rough, because it grows while it is shown. */
export function roughDuration(ms: number): string {
  const seconds = ms / 1_000;
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 48 * 3_600) return `${Math.floor(seconds / 3_600)} h`;
  return `${Math.floor(seconds / 86_400)} days`;
}

/** `now`, `12 s ago`, `3 min ago`, `2 h ago`, `Dec 4` */
export function age(time: number, now: number): string {
  const ms = now - time;
  if (ms < 5_000) return "now";
  return ms < 86_400_000 ? `${roughDuration(ms)} ago` : shortDay(time);
}

/** Writes how long something has been running, like `just started`, `for 12 s` or `for 3 min`. */
export function runningTime(start: number, now: number): string {
  const ms = now - start;
  return ms < 5_000 ? "just started" : `for ${roughDuration(ms)}`;
}

function formatter(options: Intl.DateTimeFormatOptions): (time: number) => string {
  const format = new Intl.DateTimeFormat(undefined, options);
  return (time) => format.format(time);
}

/** `Dec 4` */
export const shortDay = formatter({ day: "numeric", month: "short" });
/** `Dec 4, 2026` */
export const day = formatter({ dateStyle: "medium" });
/** `8:04 PM` or `20:04` */
export const shortClock = formatter({ timeStyle: "short" });
/** Writes the time of day with seconds. */
export const clock = formatter({ timeStyle: "medium" });
/** `Dec 4, 2026, 8:04 PM` */
export const dayAndClock = formatter({ dateStyle: "medium", timeStyle: "short" });
/** Writes the date and the time of day with seconds. */
export const exactTime = formatter({ dateStyle: "medium", timeStyle: "medium" });

/** The clock, and the day if it is not that of `now`. */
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

/** The first and the last characters of an id or a hash. */
export function shortened(text: string): string {
  return text.length <= 14 ? text : `${text.slice(0, 8)}…${text.slice(-4)}`;
}

export function replicaNumber(name: string): string {
  return name.replace(/^coordinator-/, "");
}

/** Formats counts and durations for the CLI and the dashboard. */

export function count(value: number): string {
  return value.toLocaleString("en");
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

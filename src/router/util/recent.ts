/**
 * Whether a timestamp is within `ms` of now. One that is far in the future doesn't count as recent: it means
 * that the clock was set back, and callers shouldn't have to wait for it to catch up.
 */
export function isRecent(at: number, ms: number): boolean {
  return Math.abs(Date.now() - at) < ms;
}

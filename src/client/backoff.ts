/** How long clients and pools pause before they try again. */
export interface Backoff {
  readonly first_ms?: number;
  readonly max_ms?: number;
  /** What the server asked for. The pause is never shorter. */
  readonly retry_after_ms?: number | undefined;
}

/**
 * Returns a pause that doubles with each failure in a row. It has jitter, so that clients who lost the same server do not
 * all return at the same time.
 */
export function backoff(
  failures: number,
  { first_ms = 100, max_ms = 2_000, retry_after_ms = 0 }: Backoff = {},
): number {
  const own_ms = Math.min(first_ms * 2 ** failures, max_ms) * (0.75 + Math.random() / 2);
  return Math.max(own_ms, retry_after_ms * (1 + Math.random() / 4));
}

/** The pause has a limit, because a proxy can ask for days. */
const RETRY_AFTER_MS_MAX = 3_600_000;

/** The header `Retry-After`, which has seconds or a date. */
export function retryAfterMs(header: string | null | undefined): number | undefined {
  if (!header) return undefined;
  const ms = Number.isNaN(Number(header)) ? Date.parse(header) - Date.now() : Number(header) * 1_000;
  return Number.isNaN(ms) ? undefined : Math.min(Math.max(ms, 0), RETRY_AFTER_MS_MAX);
}

/** Whether the same request may get another status soon. Traefik answers 499 if a body has taken too long. */
export function isTransientStatus(status: number): boolean {
  return status === 408 || status === 429 || status >= 499;
}

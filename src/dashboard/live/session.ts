/** The address of the API, the token, and the client that uses both. */
import { computed, signal } from "@preact/signals";
import { type Client, ClientError, createClient } from "../../client/index.ts";

/**
 * The API's base URL, which is one level above the scripts in `dashboard/`. This also holds under
 * `/replicas/{id}`.
 */
export const API = new URL("..", import.meta.url).href.replace(/\/$/, "");

const KEY = "troika.token";

export const token = signal(sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY) ?? undefined);
/** True if the API rejected a request because the token was missing or invalid. */
export const tokenRefused = signal(false);

/**
 * Sets or clears the token.
 *
 * @param remembered Persists the token across browser sessions. By default, only this tab stores it.
 */
export function setToken(text: string | undefined, remembered = false): void {
  sessionStorage.removeItem(KEY);
  localStorage.removeItem(KEY);
  if (text !== undefined) (remembered ? localStorage : sessionStorage).setItem(KEY, text);
  token.value = text;
  tokenRefused.value = false;
}

/** The base URL of the whole cluster, even if this page was served from `/replicas/{id}`. */
export const CLUSTER = API.replace(/\/replicas\/[^/]+$/, "");

let sent = 0;

/** The number of requests that this page has sent so far. */
export function requestsSent(): number {
  return sent;
}

const countedFetch: typeof fetch = (...request) => {
  sent++;
  return fetch(...request);
};

function clientAt(url: string, onWarning?: () => void): Client {
  return createClient({
    url,
    onWarning,
    fetch: countedFetch,
    ...(token.value === undefined ? {} : { token: token.value }),
  });
}

/**
 * The page's API client. Polling reads don't need retries, because the next refresh follows anyway. Writes
 * are retried, which their idempotency keys make safe.
 */
export const client = computed(() => clientAt(API));

/** The client for bulk actions. It doesn't log their warnings, because the page shows them. */
export const bulkClient = computed(() => clientAt(API, () => {}));

/**
 * Returns a client for the given replica or the whole cluster, even if this page was served from
 * `/replicas/{id}`. Note that a replica's local port has no routes to the other replicas.
 */
export function clientOf(replica?: string): Client {
  return clientAt(replica === undefined ? CLUSTER : `${CLUSTER}/replicas/${replica}`);
}

export function noteError(error: unknown): ClientError {
  const known =
    error instanceof ClientError
      ? error
      : new ClientError({ code: "unexpected-answer", status: 0, message: String(error), retryable: true });
  if (known.code === "unauthorized") tokenRefused.value = true;
  return known;
}

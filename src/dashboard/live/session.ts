/** The address of the API, the token, and the client that uses both. */
import { computed, signal } from "@preact/signals";
import { type Client, ClientError, createClient } from "../../client/index.ts";

/** The scripts are at `dashboard/…`, so the API is one level above them: also under `/replicas/{id}`. */
export const API = new URL("..", import.meta.url).href.replace(/\/$/, "");

const KEY = "troika.token";

export const token = signal(sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY) ?? undefined);
/** The API has refused a request because it had no valid token. */
export const tokenRefused = signal(false);

/** @param remembered whether the browser keeps the token; otherwise only this tab has it */
export function setToken(text: string | undefined, remembered = false): void {
  sessionStorage.removeItem(KEY);
  localStorage.removeItem(KEY);
  if (text !== undefined) (remembered ? localStorage : sessionStorage).setItem(KEY, text);
  token.value = text;
  tokenRefused.value = false;
}

/** The address of the whole cluster, also if this page comes from `/replicas/{id}`. */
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

function clientAt(url: string): Client {
  return createClient({
    url,
    fetch: countedFetch,
    ...(token.value === undefined ? {} : { token: token.value }),
  });
}

/** Reads are not repeated: the next refresh follows anyway. Writes are, and their idempotency keys make that safe. */
export const client = computed(() => clientAt(API));

/**
 * A client of the whole cluster, or of one replica, also if this page comes from `/replicas/{id}`. The local port of a replica has no
 * routes for the others.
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

/**
 * Tells whether a submission left its files' holds unused. The cluster consumes no hold when it replays the
 * response for an idempotency key, as it does for a restarted service that has uploaded its files again. But
 * if it is replaying our own earlier request, that request has consumed the holds. Holds are anonymous, so
 * releasing one then would take it from another submission.
 */
import { type ClientError, mayHaveCommitted } from "./errors.ts";

const KEYS_MAX = 10_000;

/**
 * The latest call with each key that this process has sent with files. Once it has succeeded, the holds that
 * it consumed are no longer tracked, so another client may treat the key as a restarted process would.
 */
const calls = new Map<string, { succeeded_for?: object }>();

interface ReplayWatch {
  onFailure(error: ClientError): void;
  /** Records the call's success, and returns whether the response replays someone else's request. */
  onResponse(response: Response): boolean;
}

/** Whether tasks have files, and a key that another process could have used, which a random key rules out. */
export function mayReplayFiles(
  tasks: readonly unknown[],
  options?: { readonly idempotency_key?: unknown },
): boolean {
  return (
    Boolean(options?.idempotency_key) && Array.isArray(tasks) && tasks.some((task) => Object(task).files)
  );
}

/** Watches one call, which `client` is about to make with the caller's idempotency key. */
export function watchForReplay(client: object, key: string): ReplayWatch {
  const earlier = calls.get(key);
  let isFirst = earlier === undefined || (earlier.succeeded_for ?? client) !== client;
  const call: { succeeded_for?: object } = {};
  calls.delete(key);
  calls.set(key, call);
  const [oldest = ""] = calls.keys();
  if (calls.size > KEYS_MAX) calls.delete(oldest);
  return {
    onFailure(error) {
      isFirst &&= !mayHaveCommitted(error);
    },
    onResponse({ headers }) {
      call.succeeded_for = client;
      // A call that started after this one may have overtaken it.
      return isFirst && calls.get(key) === call && headers.get("idempotency-replayed") === "true";
    },
  };
}

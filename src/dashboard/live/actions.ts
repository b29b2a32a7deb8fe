/** Runs user actions, and shows their outcomes as notices. */
import { signal } from "@preact/signals";
import type { ClientError } from "../../client/index.ts";
import { refresh } from "./overview.ts";
import { noteError } from "./session.ts";

export interface Notice {
  readonly id: number;
  readonly text: string;
  readonly error?: ClientError;
}

const NOTICE_MS = 6_000;
/** Keeps a long notice on the screen for long enough to read it. */
const READING_MS_PER_CHARACTER = 60;
const NOTICES_MAX = 4;

export const notices = signal<readonly Notice[]>([]);
let last = 0;

export function dismiss(id: number): void {
  notices.value = notices.peek().filter((notice) => notice.id !== id);
}

/** Shows a notice. It disappears after a few seconds, unless it reports an error. */
export function notify(text: string, error?: ClientError): void {
  const id = ++last;
  notices.value = [
    ...notices.peek().slice(1 - NOTICES_MAX),
    { id, text, ...(error === undefined ? {} : { error }) },
  ];
  if (error === undefined)
    setTimeout(() => dismiss(id), Math.max(NOTICE_MS, text.length * READING_MS_PER_CHARACTER));
}

/**
 * Runs a user action, shows a notice with the outcome, and refreshes the cluster's state.
 *
 * @param what The prefix for the error notice, such as "Cancel the task".
 * @param done The success notice, such as "The task is cancelled".
 * @returns The action's result, or undefined if it failed.
 */
export async function act<Result>(
  what: string,
  run: () => Promise<Result>,
  done?: string | ((result: Result) => string),
): Promise<Result | undefined> {
  try {
    const result = await run();
    if (done !== undefined) notify(typeof done === "string" ? done : done(result));
    return result;
  } catch (error) {
    const known = noteError(error);
    notify(`${what}: ${known.message}`, known);
    return undefined;
  } finally {
    void refresh();
  }
}

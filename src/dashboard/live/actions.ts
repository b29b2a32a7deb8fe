/** Runs user actions, and shows their outcomes as notices. */
import { signal } from "@preact/signals";
import type { ClientError } from "../../client/index.ts";
import { route } from "../routes.ts";
import { refresh } from "./overview.ts";
import { noteError } from "./session.ts";

export interface Notice {
  readonly id: number;
  readonly text: string;
  /** `waiting` marks an outcome that differs from what the user asked for. */
  readonly tone: "done" | "waiting" | "failed";
  readonly error?: ClientError | undefined;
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

/**
 * Shows a notice. A success disappears after a few seconds, and any other with the next success, or when the user
 * leaves the screen.
 */
function show(notice: Omit<Notice, "id">): void {
  const id = ++last;
  if (notice.tone === "done") dismissProblems();
  notices.value = [...notices.peek().slice(1 - NOTICES_MAX), { id, ...notice }];
  if (notice.tone === "done")
    setTimeout(() => dismiss(id), Math.max(NOTICE_MS, notice.text.length * READING_MS_PER_CHARACTER));
}

export function notify(text: string, error?: ClientError): void {
  show({ text, tone: error === undefined ? "done" : "failed", error });
}

export function warn(text: string): void {
  show({ text, tone: "waiting" });
}

function dismissProblems(): void {
  notices.value = notices.peek().filter(({ tone }) => tone === "done");
}

route.subscribe(dismissProblems);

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

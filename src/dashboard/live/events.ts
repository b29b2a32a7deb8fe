/**
 * Manages the event stream. It is open only while a view needs it, the page is visible and the cluster is
 * awake, because an open stream would keep an idle cluster's replica in memory.
 */
import { effect, signal } from "@preact/signals";
import type { StreamedEvent } from "../../client/index.ts";
import { isIdle, isLive, refreshedAt } from "./overview.ts";
import { client, noteError } from "./session.ts";

const PER_SECOND_MAX = 200;
/** How long we wait before reopening a stream that has failed. */
const REOPEN_MS = 4_000;

export interface SystemEvent {
  readonly name: string;
  readonly body: Readonly<Record<string, unknown>>;
}

export type Listener = (event: StreamedEvent) => void;

const listeners = signal<ReadonlySet<Listener>>(new Set());
/** True if we closed the stream because events were arriving too fast to display. */
export const tooMany = signal(false);

/** Calls `listener` for each new event until the returned function is called. */
export function follow(listener: Listener): () => void {
  listeners.value = new Set([...listeners.peek(), listener]);
  tooMany.value = false;
  return () => {
    listeners.value = new Set([...listeners.peek()].filter((one) => one !== listener));
  };
}

/** Extracts a system event's name and body. Returns undefined for events appended by clients. */
export function systemEvent({ event }: StreamedEvent): SystemEvent | undefined {
  if (!("System" in event)) return undefined;
  const [entry] = Object.entries(event.System as Readonly<Record<string, SystemEvent["body"]>>);
  return entry === undefined ? undefined : { name: entry[0], body: entry[1] };
}

async function listen(signal: AbortSignal): Promise<void> {
  let second = 0;
  let count = 0;
  const options = { after: "latest", include: "system", consistency: "stale", signal } as const;
  for await (const event of client.peek().events.stream(options)) {
    const now = Math.floor(Date.now() / 1_000);
    count = now === second ? count + 1 : 1;
    second = now;
    if (count > PER_SECOND_MAX) {
      tooMany.value = true;
      return;
    }
    for (const listener of listeners.peek()) listener(event);
  }
}

export function startFollowing(): void {
  let open: AbortController | undefined;
  let failedAt = 0;
  effect(() => {
    // The client gives up if its first request fails, so check after every refresh that the stream is open.
    void refreshedAt.value;
    const wanted = listeners.value.size > 0 && isLive.value && !isIdle.value && !tooMany.value;
    if (wanted === (open !== undefined)) return;
    open?.abort(new Error("no view needs the stream"));
    open = undefined;
    if (!wanted || Date.now() - failedAt < REOPEN_MS) return;
    const controller = new AbortController();
    open = controller;
    listen(controller.signal)
      .catch((error: unknown) => {
        if (controller.signal.aborted) return;
        failedAt = Date.now();
        noteError(error);
      })
      .finally(() => {
        controller.abort();
        if (open === controller) open = undefined;
      });
  });
}

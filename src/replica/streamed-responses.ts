/** Streams responses that may be too large to buffer, keeping only one chunk in memory at a time. */

import { HEARTBEAT_HEADER, LATEST_SEQ_HEADER } from "../api/constants.ts";
import { renderOperation, renderTime } from "../api/render.ts";
import type { DataSettings } from "../config/data-settings.ts";
import type { Compacted, Declined, QueryResults, ReadEvents } from "../protocol/rpc.ts";
import { LazyTimer } from "../runtime/lazy-timer.ts";
import type { Caller, FeedCursor, FeedReader, StateMachine } from "../state-machine/index.ts";
import type { Engine } from "./engine.ts";
import { noFreeSlot } from "./events/client-slots.ts";
import { HEARTBEAT_MS } from "./events/event-streams.ts";
import type { ReadPace } from "./read-pace.ts";
import { RecountedExport } from "./recounted-export.ts";

export type ExportSource = Pick<
  Engine,
  "appliedIndex" | "stateMachine" | "closed" | "overflowOf" | "store" | "readPace"
>;

const CHUNK_EVENTS = 500;
/** The target size of a chunk. It can be exceeded by one event, which is at most 1 MiB. */
const CHUNK_CHARACTERS = 128 * 1024;
const CHUNK_OPERATIONS = 100;
/**
 * If the event limit is higher than this, the response omits `ids`, `seqs` and `times`, because they must be buffered
 * until the end.
 */
const IDS_MAX = 1_000;
/**
 * An export is aborted if its client stops reading for this long. An open export retains erased inputs, so it
 * must not stay open indefinitely.
 */
const EXPORT_IDLE_TIMEOUT_MS = 600_000;

/**
 * Builds a streaming response.
 *
 * @param next Returns the next chunk, and whether it is the last.
 */
function streamingResponse(
  pace: ReadPace,
  contentType: string,
  appliedIndex: number,
  next: () => { readonly text: string; readonly done: boolean },
  cancel: () => void = () => {},
): Response {
  const encoder = new TextEncoder();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      for (; ; await pace.yield()) {
        if (pace.mustYield) continue;
        const { text, done } = pace.counted(next());
        if (text !== "") controller.enqueue(encoder.encode(text));
        if (done) controller.close();
        // Skip empty chunks, because the stream won't call `pull` again unless we enqueue something.
        if (text !== "" || done) return;
      }
    },
    cancel,
  });
  return new Response(body, {
    headers: { "content-type": contentType, "x-raft-applied-index": String(appliedIndex) },
  });
}

/**
 * Serves a request for events, as either a JSON body or server-sent events. The caller must have checked that
 * this replica can serve the read.
 */
export async function eventsOf(
  engine: Engine,
  request: ReadEvents,
): Promise<Response | Compacted | Declined> {
  const { limit, system = false, wait_ms = 0, follow = false, movable = false, by } = request;
  const feed = (): FeedReader => engine.stateMachine.feed;
  const after = request.after === "latest" ? feed().latest(system) : request.after;
  // After a stale read, this replica may merely be behind the one that the position came from.
  const isCurrent = request.consistency !== "stale";
  const latestSeq = (): Record<string, string> =>
    isCurrent ? { [LATEST_SEQ_HEADER]: String(feed().lastSeq) } : {};
  if (isCurrent && feed().isAhead(after, engine.appliedIndex))
    return {
      type: "compacted",
      is_ahead: true,
      detail: `the log hasn't reached it, so this is another cluster, or it has been reset or restored; its newest event has seq ${feed().lastSeq}`,
    };
  let cursor = feed().open(after, system, by);
  if (cursor === undefined) return { type: "compacted", detail: feed().oldest };
  if (follow) {
    const body = engine.eventStreams.stream(cursor, { id: after, owner: by?.owner, movable });
    if (body === undefined) return noFreeSlot;
    const headers = { "content-type": "text/event-stream", "cache-control": "no-store" };
    return new Response(body, {
      headers: {
        ...headers,
        ...latestSeq(),
        [HEARTBEAT_HEADER]: String(HEARTBEAT_MS),
        "x-raft-applied-index": String(engine.appliedIndex),
      },
    });
  }
  const until = Date.now() + wait_ms;
  for (let leftMs = wait_ms; wait_ms > 0;) {
    const chunk = feed().read(cursor, 1, CHUNK_CHARACTERS);
    if (chunk === undefined) {
      // Events were deleted while we waited. That is an error unless the reader asked for the oldest ones.
      cursor = feed().open(after, system, by);
      if (cursor === undefined) return { type: "compacted", detail: feed().oldest };
      break;
    }
    if (chunk.items.length > 0 || leftMs <= 0) break;
    cursor = chunk.cursor;
    const end = chunk.more
      ? await engine.eventLoop.yield()
      : await engine.eventStreams.more(leftMs, by?.owner);
    if (end === "no-slot") return engine.closed ? { type: "stopped" } : noFreeSlot;
    leftMs = end === "timeout" ? 0 : until - Date.now();
  }
  const last = system || request.after === "latest" ? (after ?? "0") : undefined;
  const page = streamEvents(engine.readPace, feed, engine.appliedIndex, cursor, limit, last);
  for (const [name, value] of Object.entries(latestSeq())) page.headers.set(name, value);
  return page;
}

/**
 * Streams the events after `cursor`, up to log index `appliedIndex`, as a single JSON body.
 *
 * @param limit The maximum number of events. Unlimited by default.
 * @param last If set, the body includes a `last` field from which the client can resume. This value is used
 *   if there are no events. A page that ends early always includes the field.
 */
export function streamEvents(
  pace: ReadPace,
  feed: () => FeedReader,
  appliedIndex: number,
  cursor: FeedCursor,
  limit = Number.POSITIVE_INFINITY,
  last?: string,
): Response {
  let at = cursor;
  let count = 0;
  let newest = last;
  const ids: string[] = [];
  const seqs: (number | null)[] = [];
  const times: (string | null)[] = [];
  let opening = '{"events":[';
  return streamingResponse(pace, "application/json", appliedIndex, () => {
    const read = feed().read(at, Math.min(CHUNK_EVENTS, limit - count), CHUNK_CHARACTERS);
    // If the next event has been deleted in the meantime, end the page. The reader's next request then fails,
    // which tells it that it has missed events.
    const chunk = read ?? { items: [], cursor: at, more: false };
    const items = chunk.items.filter(({ index }) => index <= appliedIndex);
    at = chunk.cursor;
    let text = opening;
    opening = "";
    for (const item of items) {
      text += count > 0 ? `,${item.text}` : item.text;
      count++;
      newest = item.id;
      if (limit > IDS_MAX) continue;
      ids.push(item.id);
      seqs.push(item.seq ?? null);
      times.push(item.time === undefined ? null : renderTime(item.time));
    }
    const done = items.length < chunk.items.length || !chunk.more || count >= limit;
    const hasLast = last !== undefined || read === undefined;
    const where = hasLast ? `,"last":"${newest ?? cursor.seq}"` : "";
    const positions = limit <= IDS_MAX ? `,${JSON.stringify({ ids, seqs, times }).slice(1, -1)}` : "";
    if (done) text += `],"count":${count}${where}${positions}}`;
    return { text, done };
  });
}

/** Streams all operations up to log index `appliedIndex` as newline-delimited JSON, in log order. */
export function streamOperations(
  pace: ReadPace,
  stateMachine: () => StateMachine,
  appliedIndex: number,
  by?: Caller,
): Response {
  let after = 0;
  const last = stateMachine().feed.completeTo(appliedIndex);
  return streamingResponse(pace, "application/x-ndjson", last, () => {
    const query = { type: "operations", after, limit: CHUNK_OPERATIONS, ...(by && { by }) } as const;
    const { items, next_cursor } = stateMachine().query(query) as QueryResults["operations"];
    after = Number(next_cursor ?? after);
    const due = items.filter(({ log_index }) => log_index <= last);
    const text = due.map((operation) => `${renderOperation(operation)}\n`).join("");
    return { text, done: next_cursor === undefined || due.length < items.length };
  });
}

/** Streams a point-in-time export of all client data as newline-delimited JSON. */
export function streamExport(
  engine: ExportSource,
  clusterId: string,
  exportId: string,
  settings?: DataSettings,
): Response {
  const { appliedIndex, stateMachine } = engine;
  const overflow = engine.overflowOf(exportId);
  const exported = new RecountedExport(engine.store, () =>
    stateMachine.export({
      export_id: exportId,
      cluster_id: clusterId,
      applied_index: appliedIndex,
      settings,
      overflow,
    }),
  );
  const timer = new LazyTimer(() => close());
  let isClosed = false;
  const close = (): void => {
    isClosed = true;
    timer.stop();
    exported.close();
    overflow.clear();
  };
  const read = () => {
    if (isClosed) throw new Error(`export ${exportId} timed out, because the client stopped reading it`);
    if (engine.closed || engine.stateMachine !== stateMachine)
      throw new Error(`export ${exportId} was interrupted, because the replica reloaded its state`);
    const chunk = exported.next(CHUNK_CHARACTERS);
    if (chunk === undefined)
      throw new Error(
        `export ${exportId} was read too slowly: the state has changed too much since it began`,
      );
    return chunk;
  };
  const next = () => {
    timer.set(EXPORT_IDLE_TIMEOUT_MS);
    let hasMore = false;
    try {
      const chunk = read();
      hasMore = !chunk.done;
      return chunk;
    } finally {
      if (!hasMore) close();
    }
  };
  return streamingResponse(engine.readPace, "application/x-ndjson", appliedIndex, next, close);
}

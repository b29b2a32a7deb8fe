/** A stream of events that reconnects by itself and continues after the last received event, at any replica. */
import { HEARTBEAT_HEADER } from "../api/constants.ts";
import { ofType } from "./answers.ts";
import { backoff } from "./backoff.ts";
import { type Channel, pause } from "./channel.ts";
import type { EventsOptions, StreamedEvent } from "./client.ts";
import { bodyOf, query } from "./paths.ts";
import { type ServerSentEvent, serverSentEvents } from "./server-sent-events.ts";

/** Older clusters do not say how often they send a heartbeat. */
const OLDER_HEARTBEAT_MS = 15_000;
/** After this many intervals without data, the connection counts as lost. */
const IDLE_HEARTBEATS = 2.5;

export async function* followEvents(
  channel: Channel,
  options: EventsOptions = {},
): AsyncGenerator<StreamedEvent, never> {
  const { consistency, include, signal, retry_for_ms } = options;
  let { after } = options;
  let repeat_until: number | undefined;
  for (let failures = 0; ; failures++) {
    const path = `/events${query({ after, include, consistency })}`;
    const headers = { accept: "text/event-stream" };
    const call = {
      method: "GET",
      path,
      headers,
      streamed: true,
      expects: ofType("text/event-stream"),
      signal,
      retry_for_ms,
      repeat_until,
    } as const;
    const response = await channel(call);
    repeat_until = undefined;
    for await (const { id, event, data } of untilCut(response, signal)) {
      after = id ?? after;
      // The cluster runs but has no leader. A stream waits for one, unless the caller has limited the repeats.
      if (event === "end" && data?.includes('"no-leader"') && retry_for_ms === undefined)
        repeat_until = Number.POSITIVE_INFINITY;
      if (data === undefined || event === "end") continue;
      failures = 0;
      yield { ...(id === undefined ? {} : { id }), event: JSON.parse(data), text: data };
    }
    await pause(backoff(failures), signal);
  }
}

/** Ends without an error if the connection breaks. */
async function* untilCut(
  response: Response,
  signal: AbortSignal | undefined,
): AsyncGenerator<ServerSentEvent> {
  const body = bodyOf(response);
  const heartbeat_ms = Number(response.headers.get(HEARTBEAT_HEADER)) || OLDER_HEARTBEAT_MS;
  try {
    yield* serverSentEvents(body, IDLE_HEARTBEATS * heartbeat_ms);
  } catch {
    signal?.throwIfAborted();
  }
}

/** A stream of events that reconnects by itself and continues after the last received event, at any replica. */
import { backoff } from "./backoff.ts";
import { type Channel, pause } from "./channel.ts";
import type { EventsOptions, StreamedEvent } from "./client.ts";
import { bodyOf, query } from "./paths.ts";
import { type ServerSentEvent, serverSentEvents } from "./server-sent-events.ts";

/** The server sends a heartbeat every 15 s. After three missing heartbeats, the connection counts as lost. */
const IDLE_MS = 45_000;

export async function* followEvents(
  channel: Channel,
  options: EventsOptions = {},
): AsyncGenerator<StreamedEvent, never> {
  const { consistency, include, signal, retry_for_ms } = options;
  let { after } = options;
  for (let failures = 0; ; failures++) {
    const path = `/events${query({ after, include, consistency })}`;
    const headers = { accept: "text/event-stream" };
    const response = await channel({ method: "GET", path, headers, streamed: true, signal, retry_for_ms });
    for await (const { id, event, data } of untilCut(bodyOf(response), signal)) {
      after = id ?? after;
      if (data === undefined || event === "end") continue;
      failures = 0;
      yield { ...(id === undefined ? {} : { id }), event: JSON.parse(data), text: data };
    }
    await pause(backoff(failures), signal);
  }
}

/** Ends without an error if the connection breaks. */
async function* untilCut(
  body: ReadableStream<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<ServerSentEvent> {
  try {
    yield* serverSentEvents(body, IDLE_MS);
  } catch {
    signal?.throwIfAborted();
  }
}

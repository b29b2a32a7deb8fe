/** Streams a part of a file through Node's `fetch`. Other runtimes send each part as a single buffer. */
import type { PartBody } from "./stalls.ts";

/** The size of each chunk in the stream, which is also the granularity at which we detect progress. */
const STEP_BYTES = 64 * 1_024;
/** We read several chunks at a time, because that costs about the same as reading one. */
const READ_BYTES = 16 * STEP_BYTES;
const REUSED_BUFFERS_MAX = 8;

export function withStreamedPart(
  request: { readonly headers: object },
  part: PartBody,
  attempt: AbortController,
): RequestInit {
  const headers = { ...request.headers, "content-length": String(part.size) };
  return { ...request, headers, body: streamPart(part, attempt), duplex: "half" } as RequestInit;
}

/**
 * Returns the part as a stream. Aborts `attempt` if the connection accepts no bytes for too long, or if no
 * response follows the last byte. The caller aborts `attempt` to stop the timer.
 */
export function streamPart(part: PartBody, attempt: AbortController): ReadableStream<Uint8Array> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const restart = (): void => {
    if (timer !== undefined) clearTimeout(timer);
    if (attempt.signal.aborted) return;
    timer = setTimeout(() => {
      attempt.abort(new Error(`the upload made no progress for ${part.stallLimitMs / 1_000} s`));
      part.stallLimitMs *= 2;
    }, part.stallLimitMs);
  };
  attempt.signal.addEventListener("abort", restart);
  restart();
  let position = 0;
  let block = new Uint8Array();
  return new ReadableStream({
    pull: async (controller) => {
      restart();
      if (position === part.size) return controller.close();
      const offset = position % READ_BYTES;
      if (offset === 0) {
        block = new Uint8Array(await part.read(position, Math.min(position + READ_BYTES, part.size)));
        if (part.buffers.length < REUSED_BUFFERS_MAX) part.buffers.push(block.buffer);
      }
      position = Math.min(position + STEP_BYTES, part.size);
      controller.enqueue(block.subarray(offset, offset + STEP_BYTES));
    },
  });
}

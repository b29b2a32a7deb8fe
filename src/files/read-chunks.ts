/** Reads a range of a file for hash verification, retrying after store errors. */
import { sleep, startTimer } from "../runtime/timers.ts";
import { PartLost, piecesOf, type StoredFile } from "./parts.ts";
import type { ByteRange, FileStore, Filled, FillingReader } from "./store.ts";

/**
 * The chunk size limits how long hashing blocks the thread. On a self-hosted machine, the replica runs on the
 * same thread.
 */
const CHUNK_BYTES = 2 ** 18;
/** The delays between retries. The sequence restarts whenever data arrives. */
const RETRY_DELAYS_MS = [100, 500, 2_000];
const CHUNK_MS_MAX = 60_000;

function withTimeout<Value>(work: Promise<Value>): Promise<Value> {
  return new Promise((resolve, reject) => {
    const stopTimer = startTimer(CHUNK_MS_MAX, () =>
      reject(new Error(`no data was received for ${CHUNK_MS_MAX} ms`)),
    );
    work.then(resolve, reject).finally(stopTimer);
  });
}

/**
 * Reads a range without retrying. We fill a large buffer, because the runtime's default chunks are so small
 * that reading them takes longer than hashing.
 */
async function* readOnce(store: FileStore, file: StoredFile, range: ByteRange): AsyncGenerator<Uint8Array> {
  const end = range.offset + range.length;
  let buffer: ArrayBufferLike = new ArrayBuffer(CHUNK_BYTES);
  let position = range.offset;
  for await (const piece of piecesOf(store, file, range)) {
    const expected = Math.min(end, (Math.floor(position / file.part_bytes) + 1) * file.part_bytes);
    const reader = piece.getReader({ mode: "byob" }) as unknown as FillingReader;
    try {
      for (;;) {
        const filled: Filled = await withTimeout<Filled>(
          reader.readAtLeast(CHUNK_BYTES, new Uint8Array(buffer)),
        );
        const { value } = filled;
        buffer = value?.buffer.byteLength ? value.buffer : new ArrayBuffer(CHUNK_BYTES);
        if (!value?.length) break;
        position += value.length;
        if (position > expected) throw new PartLost("an object in the file store is longer than expected");
        yield value;
      }
    } finally {
      if (position !== expected) void reader.cancel().catch(() => undefined);
    }
    // Detect a truncated response. Otherwise, it would look like a hash mismatch, which discards all the
    // parts.
    if (position < expected) throw new EndedEarly("an object in the file store is shorter than expected");
  }
}

class EndedEarly extends Error {}

/**
 * Yields a range in chunks, resuming after store errors. Each chunk is overwritten by the next, and none
 * spans two parts.
 */
export async function* chunksOf(
  store: FileStore,
  file: StoredFile,
  range: ByteRange,
): AsyncGenerator<Uint8Array> {
  let done = 0;
  for (let failures = 0; done < range.length; ) {
    try {
      for await (const chunk of readOnce(store, file, {
        offset: range.offset + done,
        length: range.length - done,
      })) {
        done += chunk.length;
        failures = 0;
        yield chunk;
      }
    } catch (error) {
      const delayMs = RETRY_DELAYS_MS[failures++];
      if (error instanceof EndedEarly && delayMs === undefined) throw new PartLost(error.message);
      if (error instanceof PartLost || delayMs === undefined) throw error;
      await sleep(delayMs);
    }
  }
}

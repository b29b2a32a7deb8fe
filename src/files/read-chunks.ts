/** Reads a range of a file for hash verification, retrying after store errors. */
import { sleep, startTimer } from "../runtime/timers.ts";
import { PartLost, piecesOf, type StoredFile } from "./parts.ts";
import type { ByteRange, Bytes, FileStore, Filled, FillingReader } from "./store.ts";

/**
 * The chunk size limits how long hashing blocks the thread. On a self-hosted machine, the replica runs on the
 * same thread.
 */
const CHUNK_BYTES = 2 ** 18;
/** A restore reads thousands of small objects, and a full buffer for each would cost more than its contents. */
const FIRST_CHUNK_BYTES = 2 ** 15;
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
 * Yields a stream in chunks, each of which is overwritten by the next. We fill a large buffer, because the
 * runtime's default chunks are so small that reading them takes longer than hashing.
 */
export async function* largeChunksOf(stream: Bytes): AsyncGenerator<Uint8Array> {
  const reader = stream.getReader({ mode: "byob" }) as unknown as FillingReader;
  let into: Uint8Array = new Uint8Array(FIRST_CHUNK_BYTES);
  let hasEnded = false;
  try {
    for (;;) {
      const size = into.length;
      const { value }: Filled = await withTimeout<Filled>(reader.readAtLeast(size, into));
      if (!value?.length) break;
      yield value;
      const mustGrow = value.length === size && size < CHUNK_BYTES;
      into = mustGrow ? new Uint8Array(CHUNK_BYTES) : new Uint8Array(value.buffer);
    }
    hasEnded = true;
  } finally {
    if (!hasEnded) void reader.cancel().catch(() => undefined);
  }
}

/** Reads a range without retrying. */
async function* readOnce(store: FileStore, file: StoredFile, range: ByteRange): AsyncGenerator<Uint8Array> {
  const end = range.offset + range.length;
  let position = range.offset;
  for await (const piece of piecesOf(store, file, range)) {
    const expected = Math.min(end, (Math.floor(position / file.part_bytes) + 1) * file.part_bytes);
    for await (const chunk of largeChunksOf(piece)) {
      position += chunk.length;
      if (position > expected) throw new PartLost("an object in the file store is longer than expected");
      yield chunk;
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

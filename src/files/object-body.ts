/** Reads an object's body, which may take any amount of time as long as it keeps making progress. */
import { LazyTimer } from "../runtime/lazy-timer.ts";
import { PART_MS_MAX } from "../state-machine/file-records.ts";
import { awaitRetry, RESPONSE_MS, reasonOf } from "./requests.ts";
import type { Bytes, FileStore, Filled, FillingReader } from "./store.ts";

/**
 * The chunk size limits how long hashing blocks the thread. On a self-hosted machine, the replica runs on the
 * same thread.
 */
const CHUNK_BYTES = 2 ** 18;
/** A restore reads thousands of small objects, and a full buffer for each would cost more than its contents. */
const FIRST_CHUNK_BYTES = 2 ** 15;
/** Enough to show that the store sends data, but little enough to arrive in time over any link. */
const HEAD_BYTES = 2 ** 12;
const CHUNK_MS_MAX = 2 * RESPONSE_MS;

/** Thrown when a body breaks off or stalls. Its request has succeeded, so only the reader can retry it. */
export class BodyFailed extends Error {}

/** Returns a function that fills a buffer from `reader`, unless the body ends first. */
function fillFrom(reader: FillingReader): (into: Uint8Array) => Promise<Filled> {
  let fail = (_: unknown): void => {};
  const timer = new LazyTimer(() => fail(`no data was received for ${CHUNK_MS_MAX / 1_000} s`));
  return (into) =>
    new Promise<Filled>((resolve, reject) => {
      fail = (cause) => reject(new BodyFailed(reasonOf(cause)));
      timer.set(CHUNK_MS_MAX);
      reader.readAtLeast(into.length, into).then(resolve, fail);
    }).finally(() => timer.stop());
}

/** Reads the first bytes of a body, and leaves the rest in the stream. The stream is canceled if that fails. */
export async function readHead(stream: Bytes): Promise<Uint8Array | undefined> {
  const reader = stream.getReader({ mode: "byob" });
  try {
    const { value } = await fillFrom(reader as unknown as FillingReader)(new Uint8Array(HEAD_BYTES));
    reader.releaseLock();
    return value;
  } catch (error) {
    void reader.cancel().catch(() => undefined);
    throw error;
  }
}

/**
 * Yields a stream in chunks, each of which is overwritten by the next. We fill a large buffer, because the
 * runtime's default chunks are so small that reading them takes longer than hashing.
 */
export async function* largeChunksOf(stream: Bytes): AsyncGenerator<Uint8Array> {
  const reader = stream.getReader({ mode: "byob" }) as unknown as FillingReader;
  const read = fillFrom(reader);
  let into: Uint8Array = new Uint8Array(FIRST_CHUNK_BYTES);
  let hasEnded = false;
  try {
    for (;;) {
      const size = into.length;
      const { value } = await read(into);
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

/**
 * Passes one object of a download on to its client. The runtime's pipe shows no progress, but copying the
 * chunks ourselves would more than double the CPU time. So each object has a deadline instead, as in an upload.
 * A small object gets no less time, because we can't tell a slow reader from a stalled store.
 */
export async function pipeBody(body: Bytes, to: WritableStream<Uint8Array>): Promise<void> {
  const late = new AbortController();
  const timer = new LazyTimer(() => late.abort(new BodyFailed("the download made too little progress")));
  timer.set(PART_MS_MAX);
  await body.pipeTo(to, { preventClose: true, signal: late.signal }).finally(() => timer.stop());
}

/** Passes an object's chunks to `read`, and starts over if its body fails. Returns undefined if it is missing. */
export async function readObject<Value>(
  store: FileStore,
  key: string,
  read: (chunks: AsyncIterable<Uint8Array>) => Promise<Value>,
): Promise<Value | undefined> {
  for (let failures = 1; ; failures++) {
    const body = await store.get(key);
    try {
      return body && (await read(largeChunksOf(body)));
    } catch (error) {
      if (!(error instanceof BodyFailed && (await awaitRetry(failures)))) throw error;
    }
  }
}

/**
 * Stores each part of a file as a separate object. Every upload of a part gets a unique key with a random
 * tag, and only takes effect once that tag is committed to the log. This keeps a late upload from overwriting
 * bytes that have already been verified.
 */

import { sleep, startTimer } from "../runtime/timers.ts";
import { type FileRecord, PART_MS_MAX, partLength } from "../state-machine/file-records.ts";
import { byteCount } from "../util/bytes.ts";
import { pipeBody, readHead } from "./object-body.ts";
import { type ByteRange, type Bytes, type FileStore, type FillingReader, KEYS_MAX } from "./store.ts";

/** workerd's stream with a declared length. It errors if it receives too many or too few bytes. */
declare const FixedLengthStream: new (bytes: number) => TransformStream<Uint8Array, Uint8Array>;

const WATCH_MS = 1_000;
/** How long a request waits for an optional listing. Clients give up on the request after 10 seconds. */
const LISTING_MS = 4_000;
/**
 * Stores drop an upload that is idle for 10 seconds or more. If an upload fails soon after the client paused
 * for at least this long, we blame the pause.
 */
const PAUSE_MS = 5_000;
/**
 * The size of the copy buffer. The runtime's default chunks are so small that they halve throughput. Each
 * part in flight holds two of these buffers.
 */
const COPY_BYTES = 2 ** 16;
/**
 * How many bytes to buffer before each write, for stores that tolerate pauses in an upload. A plain read
 * returns only what has already arrived, often just 4 KiB.
 */
const COLLECTED_BYTES = 2 ** 18;

export type StoredFile = Pick<FileRecord, "file_id" | "bytes" | "part_bytes" | "parts">;

/** Thrown when a part listed in a file's record is missing from the store, or has the wrong size. */
export class PartLost extends Error {}

function partLost(key: string): PartLost {
  return new PartLost(`the object ${key} is missing from the file store, or has the wrong size`);
}

export class WrongLength extends Error {}

/** Thrown when a part's upload fails because the client paused, disconnected or sent it too slowly. */
export class SlowClient extends Error {}

export function partKey(fileId: string, part: number, tag: string): string {
  return `files/${fileId}/${part}.${tag}`;
}

/**
 * Waits for `work`, or rejects if `signal` is aborted. Unlike `Promise.race` with a long-lived promise, this
 * doesn't leak memory after `work` settles.
 */
function unlessAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/**
 * Copies `body` to `writer`, and throws unless its length is exactly `bytes`. Each write goes through
 * `awaitStore`, so that the caller can time or abort it.
 */
async function copy(
  { allows_pauses }: FileStore,
  body: Bytes,
  writer: WritableStreamDefaultWriter<Uint8Array>,
  bytes: number,
  awaitStore: (step: Promise<void>) => Promise<void>,
): Promise<void> {
  const reader = body.getReader({ mode: "byob" });
  const read = (into: Uint8Array<ArrayBuffer>) =>
    (allows_pauses
      ? (reader as unknown as FillingReader).readAtLeast(into.length, into)
      : reader.read(into)
    ).catch(() => {
      // This must not count against the store's health.
      throw new SlowClient("the upload broke off");
    });
  let left = bytes;
  try {
    let next = await read(new Uint8Array(allows_pauses ? Math.min(COLLECTED_BYTES, bytes + 1) : COPY_BYTES));
    for (; next.value?.length; next = await read(new Uint8Array(next.value.buffer as ArrayBuffer))) {
      left -= next.value.length;
      if (left < 0) break;
      await awaitStore(writer.write(next.value));
    }
  } finally {
    reader.releaseLock();
  }
  if (left !== 0) throw new WrongLength(`the part must be exactly ${byteCount(bytes)}`);
  await awaitStore(writer.close());
}

/**
 * Tracks how long an upload spends waiting for the client and for the store, so that we can tell which one
 * caused a failure.
 */
class WaitTracker {
  #party: "client" | "store" = "client";
  #since = Date.now();
  #storeMs = 0;
  #pause = { ms: 0, ended: 0 };

  begin(party: "client" | "store"): void {
    const now = Date.now();
    const ms = now - this.#since;
    if (this.#party === "store") this.#storeMs += ms;
    else if (ms >= PAUSE_MS) this.#pause = { ms, ended: now };
    this.#party = party;
    this.#since = now;
  }

  /** How long the upload has been blocked on the store, or 0 if it is waiting for the client. */
  get stalled_ms(): number {
    return this.#party === "store" ? Date.now() - this.#since : 0;
  }

  get store_ms(): number {
    return this.#storeMs + this.stalled_ms;
  }

  /**
   * The length of the client's current or recent pause, if any. Recent pauses count because we may not notice
   * that the store closed the connection until the next write.
   */
  get paused_ms(): number | undefined {
    const now = Date.now();
    if (this.#party === "client" && now - this.#since >= PAUSE_MS) return now - this.#since;
    return now - this.#pause.ended < PAUSE_MS ? this.#pause.ms : undefined;
  }
}

interface UploadOptions {
  readonly ms?: number | undefined;
  /** Called every second once the store has stalled for a third of its limit, with the length of the stall. */
  readonly onStall?: (ms: number) => void;
}

/**
 * Uploads a part. It either stores exactly `bytes` bytes within `ms`, or stores nothing. A slow client may
 * use all of that time, but we give up on a stalled store much sooner, because the local R2 emulator hangs
 * when its disk is full.
 */
export async function putPart(
  store: FileStore,
  key: string,
  body: Bytes,
  bytes: number,
  { ms = PART_MS_MAX, onStall }: UploadOptions = {},
): Promise<void> {
  const { readable, writable } = new FixedLengthStream(bytes);
  const writer = writable.getWriter();
  const failure = new AbortController();
  const fail = (error: unknown): void => failure.abort(error);
  const waits = new WaitTracker();
  const deadline = Date.now() + ms;
  const watch = (): void => {
    const now = Date.now();
    if (waits.stalled_ms >= store.stall_ms / 3) onStall?.(waits.stalled_ms);
    if (now >= deadline) {
      const message = `uploading the part took more than ${ms / 1_000} s`;
      fail(waits.store_ms < ms / 2 ? new SlowClient(message) : new Error(message));
    } else if (waits.stalled_ms >= store.stall_ms)
      fail(new Error(`it has stalled for ${store.stall_ms / 1_000} s; its disk may be full`));
    else stopWatching = startTimer(Math.min(WATCH_MS, deadline - now), watch);
  };
  let stopWatching = startTimer(Math.min(WATCH_MS, ms), watch);
  const stored = store.put(key, readable);
  stored.catch((error: unknown) => {
    const { paused_ms } = waits;
    if (paused_ms === undefined || store.allows_pauses) fail(error);
    else
      fail(
        new SlowClient(
          `the client sent nothing for ${Math.round(paused_ms / 1_000)} s, so the file store closed the connection`,
        ),
      );
  });
  const awaitStore = async (step: Promise<void>): Promise<void> => {
    waits.begin("store");
    // If the store rejects the part, the stream fails too. Prefer the store's error, which explains why.
    const explained = step.catch((error: unknown) => stored.then(() => Promise.reject(error)));
    await unlessAborted(explained, failure.signal);
    waits.begin("client");
  };
  const copied = copy(store, body, writer, bytes, awaitStore);
  try {
    await unlessAborted(copied, failure.signal);
    await awaitStore(stored);
  } catch (error) {
    // Abort the stream so that the store doesn't save a truncated object.
    writer.abort(error).catch(() => undefined);
    // Give the copy a moment to release the request body. The router then drains the rest, so that the client
    // can read our response.
    await Promise.race([copied.catch(() => undefined), sleep(WATCH_MS)]);
    throw error;
  } finally {
    stopWatching();
  }
}

/**
 * Yields one stream for each part that overlaps `range`, prefetching the next while the caller reads the
 * current one.
 *
 * @param checksSizes Whether a part of the wrong size counts as lost. Callers that count the bytes and retry
 * don't need this.
 */
export async function* piecesOf(
  store: FileStore,
  file: StoredFile,
  range: ByteRange,
  checksSizes = false,
): AsyncGenerator<Bytes, undefined> {
  const end = range.offset + range.length;
  const open = async (part: number): Promise<Bytes | undefined> => {
    const begin = part * file.part_bytes;
    const size = partLength(file, part);
    const offset = Math.max(range.offset - begin, 0);
    const length = Math.min(end - begin, size) - offset;
    if (length <= 0) return undefined;
    const key = partKey(file.file_id, part, file.parts[part] ?? "");
    const get = () =>
      store.get(key, length === size ? undefined : { offset, length }, checksSizes ? size : undefined);
    // Ask twice, because a lost part fails its task, and a store can truncate a single response.
    const piece = (await get()) ?? (await get());
    if (piece === undefined) throw partLost(key);
    return piece;
  };
  const first = Math.floor(range.offset / file.part_bytes);
  let part = first;
  let next = open(part);
  try {
    for (let piece = await next; piece !== undefined; piece = await next) {
      next = open(++part);
      // Open the second part before sending anything, so that `readRange` can report that it is lost.
      if (part === first + 1) await next;
      else next.catch(() => undefined);
      yield piece;
    }
  } finally {
    await next.then((unread) => unread?.cancel()).catch(() => undefined);
  }
}

/** Returns the sizes of a file's objects, or none if the listing fails or is slow. */
function listedSizes(store: FileStore, fileId: string): Promise<ReadonlyMap<string, number>> {
  return new Promise((resolve) => {
    const giveUp = (): void => resolve(new Map());
    const stopTimer = startTimer(LISTING_MS, giveUp);
    store.sizes(`files/${fileId}/`).then(resolve, giveUp).finally(stopTimer);
  });
}

/**
 * Returns the key of one of `parts` that is missing or has the wrong size, without reading their contents. If
 * the store can't list them, only the first is checked.
 */
export async function findLostPart(
  store: FileStore,
  file: StoredFile,
  parts: readonly number[],
): Promise<string | undefined> {
  if (parts.length === 0) return undefined;
  const sizes = await listedSizes(store, file.file_id);
  const suspect = parts
    .map((part) => ({
      key: partKey(file.file_id, part, file.parts[part] ?? ""),
      bytes: partLength(file, part),
    }))
    .find(({ key, bytes }) => sizes.get(key) !== bytes);
  if (suspect === undefined) return undefined;
  // Ask for the part itself, because a listing can be out of date.
  const found = await store.get(suspect.key, { offset: 0, length: 1 }, suspect.bytes);
  await found?.cancel();
  return found === undefined ? suspect.key : undefined;
}

export interface Download {
  readonly body: Bytes;
  /** Resolves once the store has sent some data, which its headers alone don't prove. */
  readonly started: Promise<unknown>;
}

/**
 * Streams a byte range of a file. Rejects if one of its parts is lost, or the first can't be opened. A later
 * failure aborts the stream, and the client resumes from there.
 */
export async function readRange(store: FileStore, file: StoredFile, range: ByteRange): Promise<Download> {
  // Look for lost parts before sending anything. An aborted stream loses its last bytes, so a client that
  // resumes might never get close enough to such a part to receive an error. `piecesOf` checks the first two.
  const later = [...file.parts.keys()].slice(
    Math.floor(range.offset / file.part_bytes) + 2,
    Math.ceil((range.offset + range.length) / file.part_bytes),
  );
  const lost = await findLostPart(store, file, later);
  if (lost !== undefined) throw partLost(lost);
  const pieces = piecesOf(store, file, range, true);
  const { value: first } = await pieces.next();
  // Read the first bytes ourselves, because the runtime's pipe shows no progress. A client that resumes after
  // a later stall comes back here.
  const head = Promise.resolve(first && readHead(first));
  const { readable, writable } = new FixedLengthStream(range.length);
  const pipe = async (): Promise<void> => {
    const bytes = (await head) ?? new Uint8Array();
    const writer = writable.getWriter();
    await writer.write(bytes).finally(() => writer.releaseLock());
    for (let piece = first; piece !== undefined; piece = (await pieces.next()).value)
      await pipeBody(piece, writable);
    await writable.close();
  };
  pipe().catch((error: unknown) =>
    Promise.allSettled([writable.abort(error), first?.cancel(), pieces.return(undefined)]),
  );
  return { body: readable, started: head };
}

/**
 * Deletes up to {@link KEYS_MAX} of a file's objects, including any that its record doesn't list. Returns
 * true if none remain.
 */
export async function deleteParts(store: FileStore, fileId: string): Promise<boolean> {
  const prefix = `files/${fileId}/`;
  const keys = await store.list(prefix);
  await store.delete(keys);
  return keys.length === 0 || (keys.length < KEYS_MAX && (await store.list(prefix)).length === 0);
}

/**
 * Compares the stored parts of a file with its SHA-256, in steps that fit the 30 s of processor time of one request. The runtime's
 * hash is several times faster than one in JavaScript, but its state cannot be saved. So it takes the files that need one step.
 */
import { _SHA256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { CheckProgress, CheckResult, FileRecord } from "../state-machine/files/records.ts";
import { PartLost, piecesOf, type StoredFile } from "./parts.ts";
import type { Bytes, FileStore } from "./store.ts";

/** Parts count too, because each costs a round trip to the store. */
const ONE_STEP = { bytes: 2 ** 31, parts: 256 };
const STEP = { bytes: 2 ** 29, parts: 64 };
/** On a host, the replica has the same thread, and waits while a chunk is hashed. */
const CHUNK_BYTES = 2 ** 18;

declare const crypto: {
  readonly DigestStream: new (
    name: "SHA-256",
  ) => WritableStream<Uint8Array> & { readonly digest: Promise<ArrayBuffer> };
};

/** Parts are whole blocks of SHA-256, so between two parts its state is eight words. */
class ResumedHash extends _SHA256 {
  constructor(bytes: number, words: CheckProgress["words"] | undefined) {
    super();
    this.length = bytes;
    if (words !== undefined) this.set(...(words as Parameters<ResumedHash["set"]>));
  }

  get words(): CheckProgress["words"] {
    return this.get();
  }
}

type Upload = StoredFile & Pick<FileRecord, "sha256" | "checked">;

/** Of workerd. */
interface FillingReader {
  readAtLeast(bytes: number, into: Uint8Array): Promise<{ readonly value?: Uint8Array }>;
}

/** Each chunk is overwritten by the next. The runtime's own chunks are so small that reading them takes longer than hashing. */
async function* chunksOf(pieces: AsyncIterable<Bytes>): AsyncGenerator<Uint8Array> {
  let buffer: ArrayBufferLike = new ArrayBuffer(CHUNK_BYTES);
  for await (const piece of pieces) {
    const reader = piece.getReader({ mode: "byob" }) as unknown as FillingReader;
    for (;;) {
      const { value } = await reader.readAtLeast(CHUNK_BYTES, new Uint8Array(buffer));
      buffer = value?.buffer.byteLength ? value.buffer : new ArrayBuffer(CHUNK_BYTES);
      if (!value?.length) break;
      yield value;
    }
  }
}

async function nativeHash(pieces: AsyncIterable<Bytes>): Promise<Uint8Array> {
  const hash = new crypto.DigestStream("SHA-256");
  const writer = hash.getWriter();
  for await (const chunk of chunksOf(pieces)) await writer.write(chunk);
  await writer.close();
  return new Uint8Array(await hash.digest);
}

async function hashStep(store: FileStore, file: Upload): Promise<Uint8Array | CheckProgress> {
  const { bytes, part_bytes, parts, checked } = file;
  if (bytes <= ONE_STEP.bytes && parts.length <= ONE_STEP.parts)
    return nativeHash(piecesOf(store, file, { offset: 0, length: bytes }));
  const offset = checked?.bytes ?? 0;
  const length = Math.min(
    bytes - offset,
    part_bytes * Math.min(STEP.parts, Math.floor(STEP.bytes / part_bytes)),
  );
  const hash = new ResumedHash(offset, checked?.words);
  for await (const chunk of chunksOf(piecesOf(store, file, { offset, length }))) hash.update(chunk);
  return offset + length === bytes ? hash.digest() : { bytes: offset + length, words: hash.words };
}

export async function checkStep(store: FileStore, file: Upload): Promise<CheckResult> {
  try {
    const hashed = await hashStep(store, file);
    if (!(hashed instanceof Uint8Array)) return hashed;
    return bytesToHex(hashed) === file.sha256 ? "matches" : "differs";
  } catch (error) {
    if (error instanceof PartLost) return "differs";
    throw error;
  }
}

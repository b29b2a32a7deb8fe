/**
 * Where the bytes of files are. Each key is written once, so a store needs no conditional writes and no multipart uploads.
 * `test/files/store-suite.ts` has the cases that every store must pass.
 */

export type Bytes = ReadableStream<Uint8Array>;

export interface Filled {
  readonly value?: Uint8Array | undefined;
}

/** workerd's readers have this method, which the standard lacks. */
export interface FillingReader {
  readAtLeast(bytes: number, into: Uint8Array): Promise<Filled>;
  cancel(): Promise<void>;
}

export interface ByteRange {
  readonly offset: number;
  /** The length is at least 1. */
  readonly length: number;
}

/** Keys consist of letters, digits, `-`, `.` and `/`. All methods reject if the store fails. */
export interface FileStore {
  /** How long an upload waits for the store to take the next bytes, or to answer after the last ones. */
  readonly stall_ms: number;
  /** The store never ends a request because of a pause, so an upload may collect large chunks for it. */
  readonly allows_pauses?: true;
  /** The runtime must know the length of `body`. If the stream breaks, nothing is stored. */
  put(key: string, body: Bytes): Promise<void>;
  /** Stores a body that the proxy of a local cluster has held back (`cli/disk-store/held-parts.ts`). */
  putHeld?(key: string, ticket: string): Promise<void>;
  /** Returns undefined if there is no such object. */
  get(key: string, range?: ByteRange): Promise<Bytes | undefined>;
  /** Returns the SHA-256 of these objects in a row, without sending them. Rejects if one is missing, or after about `ms`. */
  hash?(keys: readonly string[], ms: number): Promise<string>;
  /** Returns up to {@link KEYS_MAX} keys. The list is empty only if no key has the prefix. */
  list(prefix: string): Promise<readonly string[]>;
  /** The objects need not exist. */
  delete(keys: readonly string[]): Promise<void>;
  /** Rejects with {@link StoreFull} unless this many more bytes fit. Only a store that knows its free space has this method. */
  requireRoom?(bytes: number): Promise<void>;
}

export class StoreFull extends Error {}

/** The number of keys that R2 and S3 take or return in one call. */
export const KEYS_MAX = 1_000;

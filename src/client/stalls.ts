/** Tells a transfer that has stalled from one that is slow. */

/** A transfer without progress for this long is retried. Tests shorten it. */
export const stall = { ms: 60_000 };

/** One part of a file as the body of a request. It is read while it is sent, so that a large part need not be in memory as a whole. */
export class PartBody {
  readonly size: number;
  readonly read: (start: number, end: number) => Promise<ArrayBuffer>;
  /** The buffers of the socket hide the progress of the last bytes. On a very slow link that looks like a stall, so the limit doubles. */
  stallLimitMs = stall.ms;
  /** These were read for the stream. They may be overwritten only after the cluster has confirmed the part. */
  readonly buffers: ArrayBuffer[] = [];
  /** Why the file could not be read. That is no failure of the connection. */
  failure: { readonly error: unknown } | undefined;

  constructor(size: number, read: (start: number, end: number) => Promise<ArrayBuffer>) {
    this.size = size;
    this.read = (start, end) =>
      read(start, end).catch((error: unknown) => {
        this.failure = { error };
        throw error;
      });
  }

  /** For a `fetch` that may not accept a stream. Such a request shows no progress. */
  whole(): Promise<ArrayBuffer> {
    return this.read(0, this.size);
  }
}

/** Distinguishes a stalled transfer from a slow one. */

/** A transfer without progress for this long is retried. Tests shorten it. */
export const stall = { ms: 60_000 };

/**
 * A request body containing one part of a file. It is read as it is sent, so that a large part doesn't have
 * to fit in memory.
 */
export class PartBody {
  readonly size: number;
  readonly read: (start: number, end: number) => Promise<ArrayBuffer>;
  /**
   * The stall timeout, which doubles each time it fires. We can't see the last bytes drain from the socket's
   * buffers, so a very slow link can look like a stall.
   */
  stallLimitMs = stall.ms;
  /** The buffers used to stream this part. They can only be reused once the cluster has acknowledged it. */
  readonly buffers: ArrayBuffer[] = [];
  /** The error from reading the file, recorded so that it isn't mistaken for a connection failure. */
  failure: { readonly error: unknown } | undefined;

  constructor(size: number, read: (start: number, end: number) => Promise<ArrayBuffer>) {
    this.size = size;
    this.read = (start, end) =>
      read(start, end).catch((error: unknown) => {
        this.failure = { error };
        throw error;
      });
  }

  /**
   * Reads the entire part, for a `fetch` that may not accept streams. We can't track the progress of such a
   * request.
   */
  whole(): Promise<ArrayBuffer> {
    return this.read(0, this.size);
  }
}

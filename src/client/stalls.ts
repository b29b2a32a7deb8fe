/** Tells a transfer that has stalled from one that is slow. */

/** A transfer without progress for this long is retried. Tests shorten it. */
export const stall = { ms: 60_000 };

/** Progress is noticed in steps of this size. */
const STEP_BYTES = 64 * 1_024;
/** A read of the file costs about as much for one step as for many. */
const READ_BYTES = 16 * STEP_BYTES;
const KEPT_BUFFERS_MAX = 8;

/** One part of a file as the body of a request. It is read while it is sent, so that a large part need not be in memory as a whole. */
export class PartBody {
  readonly size: number;
  readonly #read: (start: number, end: number) => Promise<ArrayBuffer>;
  /** The buffers of the socket hide the progress of the last bytes. On a very slow link that looks like a stall, so the limit doubles. */
  #limit_ms = stall.ms;
  /** These were read for the stream. They may be overwritten only after the cluster has confirmed the part. */
  readonly buffers: ArrayBuffer[] = [];
  /** Why the file could not be read. That is no failure of the connection. */
  failure: { readonly error: unknown } | undefined;

  constructor(size: number, read: (start: number, end: number) => Promise<ArrayBuffer>) {
    this.size = size;
    this.#read = (start, end) =>
      read(start, end).catch((error: unknown) => {
        this.failure = { error };
        throw error;
      });
  }

  /** For a `fetch` that may not accept a stream. Such a request shows no progress. */
  whole(): Promise<ArrayBuffer> {
    return this.#read(0, this.size);
  }

  /** Aborts `attempt` if the connection takes no bytes for too long, or if no answer follows the last. It stops watching when `attempt` is aborted. */
  stream(attempt: AbortController): ReadableStream<Uint8Array> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const restart = (): void => {
      if (timer !== undefined) clearTimeout(timer);
      if (attempt.signal.aborted) return;
      timer = setTimeout(() => {
        attempt.abort(new Error(`the upload made no progress for ${this.#limit_ms / 1_000} s`));
        this.#limit_ms *= 2;
      }, this.#limit_ms);
    };
    attempt.signal.addEventListener("abort", restart);
    restart();
    let position = 0;
    let block = new Uint8Array();
    return new ReadableStream({
      pull: async (controller) => {
        restart();
        if (position === this.size) return controller.close();
        const offset = position % READ_BYTES;
        if (offset === 0) {
          block = new Uint8Array(await this.#read(position, Math.min(position + READ_BYTES, this.size)));
          if (this.buffers.length < KEPT_BUFFERS_MAX) this.buffers.push(block.buffer);
        }
        position = Math.min(position + STEP_BYTES, this.size);
        controller.enqueue(block.subarray(offset, offset + STEP_BYTES));
      },
    });
  }
}

/** Writes a download, or any other stream, with few system calls and little garbage. */
import { noteDeadBuffers } from "./dead-buffers.ts";

const BLOCK_BYTES_MAX = 2 ** 20;
/** On a slow or stalled link, we write what has arrived after this long, so that the file keeps growing. */
const HELD_MS_MAX = 100;

/**
 * Joins chunks into blocks of up to 1 MiB, and passes them to `write` one at a time. A block is valid only
 * until its write finishes. If `chunks` fails, everything that arrived is written first, so that the caller
 * can resume. The chunks are only read, because they may belong to a user's own `fetch`.
 */
export async function writeChunks(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  write: (block: Uint8Array) => Promise<void>,
): Promise<void> {
  let buffer = new Uint8Array();
  let length = 0;
  let writing = Promise.resolve();
  let timer: ReturnType<typeof setTimeout> | undefined;
  function flush(): Promise<void> {
    if (timer !== undefined) clearTimeout(timer);
    timer = undefined;
    const block = buffer.subarray(0, length);
    length = 0;
    if (block.length > 0) writing = write(block).then(() => noteDeadBuffers(block.length));
    return writing;
  }
  try {
    for await (const chunk of chunks) {
      // Wait for a write that the timer started, and throw its error.
      await writing;
      if (length + chunk.length > buffer.length) {
        await flush();
        // Grow gradually, because most files are small.
        const size = Math.max(chunk.length, Math.min(4 * buffer.length, BLOCK_BYTES_MAX));
        if (size > buffer.length) buffer = new Uint8Array(size);
      }
      buffer.set(chunk, length);
      length += chunk.length;
      timer ??= setTimeout(() => void flush().catch(() => undefined), HELD_MS_MAX);
    }
  } finally {
    await flush();
  }
}

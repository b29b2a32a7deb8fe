/** A host's log is less important than its service, so lines that cannot be written are dropped. */
import type { Writable } from "node:stream";

/** This much waits for a reader that has stopped reading. */
const WAITING_BYTES_MAX = 8 * 1_048_576;

/** Unlike `pipe`, the returned function takes lines after an error too. workerd would block if nothing read its output. */
export function logTo(stream: Writable): (text: string | Uint8Array) => void {
  stream.on("error", () => {});
  return (text) => {
    if (stream.writableLength < WAITING_BYTES_MAX) stream.write(text);
  };
}

/**
 * Writes a host's log on a best-effort basis. We drop lines that can't be written, so that logging never
 * stops the host.
 */
import type { Writable } from "node:stream";

/** How much output to buffer for a stalled reader before dropping lines. */
const WAITING_BYTES_MAX = 8 * 1_048_576;

/**
 * Returns a function that writes to `stream`. Unlike `pipe`, it keeps consuming after an error, because
 * workerd would block if nothing read its output.
 */
export function logTo(stream: Writable): (text: string | Uint8Array) => void {
  stream.on("error", () => {});
  return (text) => {
    if (stream.writableLength < WAITING_BYTES_MAX) stream.write(text);
  };
}

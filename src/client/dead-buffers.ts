/**
 * Frees the buffers that a transfer leaves behind in Node. They live outside V8's heap, so they never start a
 * minor collection. Instead they pile up and start a full one every 10 MB or so, which costs more than the
 * transfer itself.
 */
import { nodeModule } from "./node-files.ts";

type Collect = (options: { readonly type: "minor" }) => void;

/** Each byte passes through several buffers, so a longer interval would still cause full collections. */
const INTERVAL_BYTES = 2 ** 20;
/** Reaching the collector takes a V8 flag, which we don't set in a process that transfers less than this. */
const FIRST_BYTES = 2 ** 23;

let collect: Collect | undefined;
let bytesUntilNext = FIRST_BYTES;

export function noteDeadBuffers(bytes: number): void {
  bytesUntilNext -= bytes;
  if (bytesUntilNext > 0 || !Object(globalThis).process?.versions?.undici) return;
  bytesUntilNext = INTERVAL_BYTES;
  if (collect === undefined) {
    nodeModule("v8")?.setFlagsFromString("--expose-gc");
    collect = (nodeModule("vm")?.runInNewContext("globalThis.gc") as Collect | undefined) ?? (() => {});
  }
  collect({ type: "minor" });
}

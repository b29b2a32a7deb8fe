/**
 * Frees the buffers that a transfer leaves behind in Node. They live outside V8's heap, so they never start a
 * minor collection. Instead they pile up and start a full one every 10 MB or so, which costs more than the
 * transfer itself.
 */
import { nodeModule } from "./node-files.ts";

type Collect = (options: { readonly type: "minor" }) => void;

/** Each byte passes through several buffers, so a longer interval would still cause full collections. */
const INTERVAL_BYTES = 2 ** 20;
/** Finding the collector takes milliseconds, so we don't look for it in a process that transfers less. */
const FIRST_BYTES = 2 ** 23;

let collect: Collect | undefined;
let bytesUntilNext = FIRST_BYTES;

/**
 * V8 adds `gc` only to contexts that are created while `--expose-gc` is set. The process may be a user's, so we
 * set the flag just long enough to create one context of our own.
 */
function findCollector(): Collect | undefined {
  const inNewContext = () => nodeModule("vm")?.runInNewContext("globalThis.gc") as Collect | undefined;
  const exposed = inNewContext();
  if (exposed !== undefined) return exposed;
  nodeModule("v8")?.setFlagsFromString("--expose-gc");
  try {
    return inNewContext();
  } finally {
    nodeModule("v8")?.setFlagsFromString("--no-expose-gc");
  }
}

export function noteDeadBuffers(bytes: number): void {
  bytesUntilNext -= bytes;
  if (bytesUntilNext > 0 || !Object(globalThis).process?.versions?.undici) return;
  bytesUntilNext = INTERVAL_BYTES;
  collect ??= findCollector() ?? (() => {});
  collect({ type: "minor" });
}

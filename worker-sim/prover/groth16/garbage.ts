// Shared memory is freed only after each thread that has seen it has collected its garbage. V8 does not count such memory, and an
// idle thread never collects. So the prover asks for it, or dropped keys and old witnesses would stay beyond MEMORY_GB.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { BroadcastChannel } from "node:worker_threads";

/** A collection takes some milliseconds, in which a prover cannot work through a hundredth of so many bytes of scalars. */
const GARBAGE_BYTES_MAX = 2_000_000;
const CHANNEL = "troika: collect garbage";

let gc: (() => void) | undefined;
let is_due = false;
let garbage_bytes = 0;

/** Waits until the caller has returned, and holds nothing any more. */
function collectSoon(): void {
  if (is_due) return;
  is_due = true;
  setImmediate(() => {
    if (gc === undefined) setFlagsFromString("--expose-gc");
    gc ??= runInNewContext("gc");
    is_due = false;
    garbage_bytes = 0;
    gc?.();
  });
}

/** Counts the scalars that this thread has done with. */
export function collectAfter(bytes: number): void {
  garbage_bytes += bytes;
  if (garbage_bytes > GARBAGE_BYTES_MAX) collectSoon();
}

export function collectEverywhere(): void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.postMessage(null);
  channel.close();
  collectSoon();
}

export function collectWhenAsked(): void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.onmessage = collectSoon;
  channel.unref();
}

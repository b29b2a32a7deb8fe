// Shared memory is freed only after each thread that has seen it has collected its garbage. V8 does not count such memory, and an
// idle thread never collects. So the prover asks for it, or dropped keys and old witnesses would stay beyond MEMORY_GB.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { BroadcastChannel } from "node:worker_threads";

/** So many scalars leave about 20 MB of garbage, and their proofs take a hundred times as long as a collection. */
const SCALARS_MAX = 100_000;
const CHANNEL = "troika: collect garbage";

let gc: (() => void) | undefined;
let is_due = false;
let scalars = 0;

/** Waits until the caller has returned, and holds nothing any more. */
function collectSoon(): void {
  if (is_due) return;
  is_due = true;
  setImmediate(() => {
    if (gc === undefined) setFlagsFromString("--expose-gc");
    gc ??= runInNewContext("gc");
    is_due = false;
    scalars = 0;
    gc?.();
  });
}

/** Counts the scalars that this thread has done with. */
export function collectAfter(count: number): void {
  scalars += count;
  if (scalars > SCALARS_MAX) collectSoon();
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

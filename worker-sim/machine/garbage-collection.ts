// Forces garbage collections.
//
// Shared memory is freed only after each thread that has seen it has collected its garbage. V8 does not count such memory, and an
// idle thread never collects. Without forced collections, dropped keys and old witnesses would stay beyond MEMORY_GB.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { BroadcastChannel } from "node:worker_threads";

/**
 * A thread collects its garbage after proofs with this many scalars in total. Such proofs leave about 20 MB of garbage, and take a hundred
 * times as long as the collection.
 */
const SCALARS_MAX = 100_000;
const CHANNEL = "troika: collect garbage";

let gc: (() => void) | undefined;
let is_due = false;
let scalars = 0;

export function collectNow(): void {
  if (gc === undefined) setFlagsFromString("--expose-gc");
  gc ??= runInNewContext("gc");
  is_due = false;
  scalars = 0;
  gc?.();
}

/** Collects after the caller has returned, when its variables no longer keep any buffer alive. */
function collectSoon(): void {
  if (is_due) return;
  is_due = true;
  setImmediate(collectNow);
}

/** Records that this thread no longer needs the buffers for `count` scalars, and collects once enough have accumulated. */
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

// Forces garbage collection.
//
// Shared memory is freed only after every thread that has referenced it has run its garbage collector. V8
// doesn't track such memory, and an idle thread never collects. Without forced collections, evicted keys and
// old witnesses would push the pool over MEMORY_GB.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { BroadcastChannel } from "node:worker_threads";

/**
 * A thread forces a garbage collection after its proofs have processed this many scalars. A collection takes
 * tens of milliseconds, because it visits the whole heap.
 */
export const SCALARS_MAX = 100_000;
/** The garbage of that many scalars, including a calculator's memory. */
export const GARBAGE_BYTES_MAX = 27e6;
/** A thread collects less garbage than that after this delay, because it contains witnesses. */
export const GARBAGE_AGE_MAX_MS = 60_000;
const CHANNEL = "troika: collect garbage";

let gc: (() => void) | undefined;
let isDue = false;
let scalars = 0;
let timer: NodeJS.Timeout | undefined;
const releases: (() => void)[] = [];

/** Registers a function that drops references before each forced collection. */
export const beforeCollection = (release: () => void): void => void releases.push(release);

export function collectNow(): void {
  for (const release of releases) release();
  if (gc === undefined) setFlagsFromString("--expose-gc");
  gc ??= runInNewContext("gc");
  isDue = false;
  scalars = 0;
  clearTimeout(timer);
  timer = undefined;
  gc?.();
}

/**
 * Schedules a garbage collection for after the caller returns, so that the caller's local variables don't
 * keep any buffers alive.
 */
function collectSoon(): void {
  if (isDue) return;
  isDue = true;
  setImmediate(collectNow);
}

/**
 * Records that this thread no longer needs the buffers for `count` scalars, and collects once enough have
 * accumulated or the oldest reaches its age limit.
 */
export function collectAfter(count: number): void {
  scalars += count;
  if (scalars > SCALARS_MAX) collectSoon();
  else timer ??= setTimeout(collectNow, GARBAGE_AGE_MAX_MS).unref();
}

export function collectEverywhere(): void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.postMessage(null);
  channel.close();
  collectSoon();
}

export function collectOnRequest(): void {
  const channel = new BroadcastChannel(CHANNEL);
  channel.onmessage = collectSoon;
  channel.unref();
}

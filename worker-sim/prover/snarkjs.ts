// snarkjs, for use in a worker thread. It imports web-worker, whose version 1.2 takes every worker thread for one of its own, and
// then fails or cannot start threads. So this thread passes for the main one during the import.

import threads from "node:worker_threads";

let loading: Promise<typeof import("snarkjs")> | undefined;

/** Most pools never need snarkjs, which takes long to load. */
export function loadSnarkjs(): Promise<typeof import("snarkjs")> {
  if (loading !== undefined) return loading;
  const { isMainThread } = threads;
  Object.assign(threads, { isMainThread: true });
  loading = import("snarkjs").finally(() => Object.assign(threads, { isMainThread }));
  return loading;
}

// Loads snarkjs in a worker thread. snarkjs depends on web-worker, which in version 1.2 mistakes any worker
// thread for one that it created, and then fails or can't start threads. We therefore pretend to be the main
// thread during the import.

import fs from "node:fs";
import threads from "node:worker_threads";

let loading: Promise<typeof import("snarkjs")> | undefined;

/** Imports snarkjs lazily, because it is slow to load and most pools never need it. */
export function loadSnarkjs(): Promise<typeof import("snarkjs")> {
  if (loading !== undefined) return loading;
  const { isMainThread } = threads;
  Object.assign(threads, { isMainThread: true });
  loading = import("snarkjs").finally(() => Object.assign(threads, { isMainThread }));
  return loading;
}

/**
 * Runs a snarkjs function, and then closes any files that it opened. snarkjs leaks them when it throws, for
 * example on a wrong PLONK witness. On Node 26, garbage-collecting an open file handle kills the thread,
 * which would fail a later task.
 */
export async function withFileCleanup<Result>(run: () => Promise<Result>): Promise<Result> {
  const { open } = fs.promises;
  const opened: fs.promises.FileHandle[] = [];
  fs.promises.open = async (...parameters) => {
    const file = await open(...parameters);
    opened.push(file);
    return file;
  };
  try {
    return await run();
  } finally {
    fs.promises.open = open;
    await Promise.allSettled(opened.map((file) => file.close()));
  }
}

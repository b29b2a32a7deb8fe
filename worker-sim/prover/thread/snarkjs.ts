// snarkjs, for use in a worker thread. It imports web-worker, whose version 1.2 takes every worker thread for one of its own, and
// then fails or cannot start threads. So this thread passes for the main one during the import.

import fs from "node:fs";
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

/**
 * Runs a function of snarkjs, and then closes the files that it has opened. snarkjs leaves them open when it throws, as for a wrong PLONK
 * witness. On Node 26, the garbage collection of an open file ends the thread, which fails a later task.
 */
export async function closingFiles<Result>(run: () => Promise<Result>): Promise<Result> {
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

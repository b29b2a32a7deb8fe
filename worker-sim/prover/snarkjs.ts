// snarkjs, for use in a worker thread. It imports web-worker, whose version 1.2 takes every worker thread for one of its own, and
// then fails or cannot start threads. So this thread passes for the main one during the import.

import threads from "node:worker_threads";

const { isMainThread } = threads;
Object.assign(threads, { isMainThread: true });
export const { curves, fflonk, groth16, plonk, wtns } = await import("snarkjs");
Object.assign(threads, { isMainThread });

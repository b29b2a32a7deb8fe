// Decides whether the built-in prover uses the IFMA kernel. Both kernels work on the same data, so the choice
// can change between any two batches of a proof.

import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";

/** All threads share this flag. A thread inherits it, so the main thread must import this module first. */
const isOn = (getEnvironmentData("ifma") ?? new Int32Array(new SharedArrayBuffer(4))) as Int32Array;
setEnvironmentData("ifma", isOn);
let isSuspendedHere = false;

export const usesIfma = (): boolean => !isSuspendedHere && Atomics.load(isOn, 0) === 1;

/** Switches the kernel of all threads. Turn it on only after its self-test has passed. */
export function switchIfma(on: boolean): void {
  Atomics.store(isOn, 0, Number(on));
}

/** Runs a synchronous function with the WebAssembly kernel. Other threads are unaffected. */
export function withoutIfma<Result>(run: () => Result): Result {
  isSuspendedHere = true;
  try {
    return run();
  } finally {
    isSuspendedHere = false;
  }
}

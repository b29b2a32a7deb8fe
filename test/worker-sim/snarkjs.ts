// Sets up snarkjs as the tests' reference implementation. Its curve engine is built once and is
// single-threaded, so no worker threads keep the process alive.

import { curves } from "snarkjs";

export async function startSnarkjs(curve: "bn128" | "bls12381" = "bn128"): Promise<void> {
  Object.assign(globalThis, {
    [`curve_${curve}`]: await curves.getCurveFromName(curve, { singleThread: true }),
  });
}

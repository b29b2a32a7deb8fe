// snarkjs as the second opinion of tests: in this thread, with an engine that is built once and keeps nothing alive.

import { curves } from "snarkjs";

export async function startSnarkjs(curve: "bn128" | "bls12381" = "bn128"): Promise<void> {
  Object.assign(globalThis, {
    [`curve_${curve}`]: await curves.getCurveFromName(curve, { singleThread: true }),
  });
}

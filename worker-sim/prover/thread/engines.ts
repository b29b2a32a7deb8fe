// Caches the engines of snarkjs in one proving thread. An engine is a curve's WebAssembly code with its worker threads, and takes 170 ms
// to build. snarkjs has no argument for an engine, and reads it from a global variable.

import os from "node:os";
import type { Curve } from "snarkjs";
import type { CurveName } from "../files/binary-files.ts";
import { loadSnarkjs } from "./snarkjs.ts";

const engines = new Map<string, Curve>();

/** Makes snarkjs compute on `cores` threads of its own from now on, or in this thread if `cores` is 1. */
export async function useEngine(curve: CurveName, cores: number): Promise<void> {
  const install = (engine: Curve | null) => Object.assign(globalThis, { [`curve_${curve}`]: engine });
  const name = `${curve} on ${cores}`;
  install(null);
  const engine = engines.get(name) ?? (await build(curve, cores));
  engines.set(name, engine);
  install(engine);
}

/** Frees an engine and ends its threads, because their memory never shrinks after a large proof. */
export function dropEngine(curve: CurveName, cores: number): void {
  const name = `${curve} on ${cores}`;
  // The threads are told at once to end. The promise only waits for a fixed time.
  void engines.get(name)?.terminate();
  engines.delete(name);
  Object.assign(globalThis, { [`curve_${curve}`]: null });
}

async function build(curve: CurveName, cores: number): Promise<Curve> {
  const { curves } = await loadSnarkjs();
  // snarkjs starts a thread for each entry of this list, which has all cores of the host even in a small container.
  const { cpus } = os;
  os.cpus = () => Array.from({ length: cores });
  try {
    const engine = await curves.getCurveFromName(curve, { singleThread: cores === 1 });
    for (const worker of engine.tm.workers ?? []) {
      // snarkjs would wait forever for a thread that has failed. This ends only the proving thread, which is replaced.
      worker.addEventListener("error", () => process.exit(1));
    }
    return engine;
  } finally {
    os.cpus = cpus;
  }
}

// Preload this file to inject faults into proving threads. The main thread switches them through `faults`.
import { getEnvironmentData, isMainThread, setEnvironmentData } from "node:worker_threads";
import "../prover/ifma/interpreter.ts";

/** While `ifma` is set, the kernel computes nothing. `memory` counts the allocations that are still to fail. */
export const FAULT = { ifma: 0, memory: 1 };
export const faults = (getEnvironmentData("faults") ??
  new Int32Array(new SharedArrayBuffer(8))) as Int32Array;
setEnvironmentData("faults", faults);

type Routine = (...args: unknown[]) => void;

if (!isMainThread) {
  process.emitWarning = () => {};
  const { prototype } = process.getBuiltinModule("node:ffi").DynamicLibrary;
  const toFunction: (...args: unknown[]) => Routine = Reflect.get(prototype, "toFunction");
  Object.assign(prototype, {
    toFunction(...given: unknown[]): Routine {
      const routine = toFunction.apply(this, given);
      return (...args) => (faults[FAULT.ifma] ? undefined : routine(...args));
    },
  });
  globalThis.SharedArrayBuffer = new Proxy(SharedArrayBuffer, {
    construct(Original, [bytes]) {
      if (faults[FAULT.memory] === 0) return new Original(bytes);
      Atomics.sub(faults, FAULT.memory, 1);
      throw new RangeError("Array buffer allocation failed");
    },
  });
}

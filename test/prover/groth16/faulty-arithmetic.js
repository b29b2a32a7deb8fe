// This module is preloaded into a pool to inject an arithmetic bug that the prover's self-test doesn't catch.
// In the pool's worker threads, it turns one subtraction in the generated WebAssembly into an addition.
import { isMainThread } from "node:worker_threads";

const SUBTRACT = Buffer.from([0xfd, 0xf1, 0x01]);
const wasm = Reflect.get(globalThis, "WebAssembly");

if (!isMainThread) {
  wasm.Module = new Proxy(wasm.Module, {
    construct(Module, [code]) {
      const bytes = Buffer.from(code);
      if (bytes.includes(process.env.FAULTY_ROUTINE ?? "")) bytes[bytes.indexOf(SUBTRACT) + 1] = 0xf0;
      return new Module(bytes);
    },
  });
}

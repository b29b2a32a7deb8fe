/**
 * Import this file in a Worker to enable verification of Noir proofs. It is separate from `worker.ts` because
 * workerd compiles all of a Worker's WebAssembly modules at startup, even unused ones.
 */
import bbWasm from "../.dashboard/bb.wasm";

// This file is published as a separate bundle, so it can't share modules with the Worker. Instead,
// `proofs/systems/noir/bb-wasm.ts` reads this global.
Object.assign(globalThis, { [Symbol.for("troika.bb")]: bbWasm });

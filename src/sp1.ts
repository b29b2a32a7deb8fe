/** Turns on the verification of SP1's compressed proofs in a Worker that imports this file. `noir.ts` says why it is apart. */
import sp1Wasm from "../.dashboard/sp1.wasm";

// `proofs/systems/sp1-compressed/verifier-wasm.ts` reads the name.
Object.assign(globalThis, { [Symbol.for("troika.sp1")]: sp1Wasm });

/**
 * Import this file in a Worker to enable verification of compressed SP1 proofs. See `noir.ts` for why it is a
 * separate file.
 */
import sp1Wasm from "../.dashboard/sp1.wasm";

// `proofs/systems/sp1-compressed/verifier-wasm.ts` reads this global.
Object.assign(globalThis, { [Symbol.for("troika.sp1")]: sp1Wasm });

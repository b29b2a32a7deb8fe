// Runs `SP1CompressedVerifierRaw::verify` from the sp1-verifier crate, using the WebAssembly build in
// @ethproofs/sp1-hypercube-wasm-verifier. We instantiate it ourselves, because a Rust panic traps and leaves
// the instance unusable, and the package's loader can't create a second one.

import { concatBytes } from "@noble/hashes/utils.js";

export const SP1_WASM_FILE = "@ethproofs/sp1-hypercube-wasm-verifier/pkg/sp1_hypercube_wasm_verifier_bg.wasm";

/**
 * `src/sp1.ts` is bundled separately from the Worker, so it passes us the compiled module through this
 * global.
 */
const MODULE = Symbol.for("troika.sp1");

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  __wbindgen_malloc(bytes: number, alignment: number): number;
  /** Returns 1 if the proof is valid. Frees both the proof and key buffers. */
  verify_stark(proof: number, proofBytes: number, key: number, keyBytes: number): number;
}

const { WebAssembly: wasm } = globalThis as unknown as {
  readonly WebAssembly: {
    readonly Instance: new (module: object, imports: object) => { readonly exports: Exports };
    readonly RuntimeError: new (message: string) => Error;
  };
};
const globals = globalThis as { [MODULE]?: object | undefined };

let instance: Exports | undefined;

export function installSp1Verifier(module: object | undefined): void {
  globals[MODULE] = module;
  instance = undefined;
}

export const hasSp1Verifier = (): boolean => globals[MODULE] !== undefined;

/** Creates an instance. All of its imports throw, because the module calls them only to report a panic. */
function start(): Exports {
  const module = globals[MODULE];
  if (module === undefined) throw new Error("the SP1 verifier's WebAssembly module is not installed");
  const trap = (): never => {
    throw new wasm.RuntimeError("SP1's verifier panicked");
  };
  const imports = { "./sp1_hypercube_wasm_verifier_bg.js": new Proxy({}, { get: () => trap }) };
  return new wasm.Instance(module, imports).exports;
}

function copyInto({ memory, __wbindgen_malloc }: Exports, bytes: Uint8Array): [at: number, length: number] {
  const at = __wbindgen_malloc(bytes.length, 1);
  new Uint8Array(memory.buffer).set(bytes, at);
  return [at, bytes.length];
}

/**
 * Verifies a compressed proof. The caller must check the guest's exit code and public values. Throws only if
 * the verifier itself fails, which must not be treated as an invalid proof.
 * @param program The digest of the program's key.
 */
export function verifyCompressedProof(proof: Uint8Array, program: readonly number[]): boolean {
  const exports = instance ?? start();
  // Discard the instance unless the call returns normally.
  instance = undefined;
  const key = new Uint8Array(Uint32Array.from(program).buffer);
  const claim = [...copyInto(exports, proof), ...copyInto(exports, key)] as const;
  try {
    const isValid = exports.verify_stark(...claim) === 1;
    instance = exports;
    return isValid;
  } catch (error) {
    if (error instanceof wasm.RuntimeError) return false;
    throw error;
  }
}

/** The memory section of the published module: one memory of 17 pages, without a maximum. */
const UNLIMITED = [5, 3, 1, 0, 17];
/** The same section with a maximum of 256 pages (16 MiB). Verifying a proof needs 4 MiB. */
const LIMITED = [5, 5, 1, 1, 17, 0x80, 2];

/**
 * Patches the module to cap its memory. The verifier allocates according to counts in the proof before it
 * checks them, so the cap turns a forged count into a trap.
 */
export function withMemoryLimit(module: Uint8Array): Uint8Array {
  const at = module.findIndex((_, start) => UNLIMITED.every((byte, i) => module[start + i] === byte));
  if (at < 0) throw new Error("SP1's verifier is not the version listed in package.json");
  return concatBytes(
    module.subarray(0, at),
    Uint8Array.from(LIMITED),
    module.subarray(at + UNLIMITED.length),
  );
}

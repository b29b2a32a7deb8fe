// Instantiates mcl's WebAssembly build for BN254, and declares the parts of its C interface that we call.

/** mcl's ID for the curve that Ethereum uses. The curve that mcl calls BN254 is a different one. */
const BN_SNARK1 = 4;
/** The sizes of Fr (4) and Fp (6) in 64-bit words. They must match how the package was compiled. */
const UNIT_SIZES = 46;
const PAGES = 32;
/** The size of a base field element in mcl's memory. */
export const FP_BYTES = 48;

type Name =
  | "__wasm_call_ctors"
  | "malloc"
  | `mclBn_${"init" | "verifyOrderG1" | "verifyOrderG2" | "millerLoopVec" | "finalExp"}`
  | `mclBn${"Fr_setLittleEndianMod" | "Fp_setLittleEndianMod" | "Fp_getLittleEndian" | "Fp_neg" | "Fp_inv" | "Fp2_mul" | "GT_isOne"}`
  | `mclBnG${1 | 2}_${"isValid" | "isZero" | "isEqual" | "normalize" | "clear" | "neg" | "add" | "dbl" | "mulVec"}`;

interface MclInstance {
  readonly mcl: Readonly<Record<Name, (...values: number[]) => number>>;
  readonly memory: { readonly buffer: ArrayBuffer };
}

const { WebAssembly: wasm } = globalThis as unknown as {
  readonly WebAssembly: {
    readonly Memory: new (size: { initial: number; maximum?: number }) => MclInstance["memory"];
    readonly Instance: new (module: object, imports: object) => { readonly exports: MclInstance["mcl"] };
  };
};

/** @param canGrow A memory that can't grow reserves less address space, which matters under `ulimit -v`. */
export function instantiateMcl(module: object, canGrow = true): MclInstance {
  const memory = new wasm.Memory({ initial: PAGES, ...(canGrow ? {} : { maximum: PAGES }) });
  const mcl = new wasm.Instance(module, { env: { memory } }).exports;
  mcl.__wasm_call_ctors();
  if (mcl.mclBn_init(BN_SNARK1, UNIT_SIZES) !== 0)
    throw new Error("this build of mcl has unexpected type sizes");
  return { mcl, memory };
}

import type { Proving } from "./types.ts";

/** The client is loaded by the first call, because the hook runs in every process and thread of a program. */
export function provingOf(protocol: "groth16" | "plonk" | "fflonk"): Proving {
  return {
    fullProve: async (input, wasm, zkey) =>
      (await import("./prove.ts")).fullProve(protocol, input, wasm, zkey),
    prove: async (zkey, witness) => (await import("./prove.ts")).prove(protocol, zkey, witness),
  };
}

import type { Proving } from "./types.ts";

function copyOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOf);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part)]));
}

/** The client is loaded by the first call, because the hook runs in every process and thread of a program. */
export function provingOf(protocol: "groth16" | "plonk" | "fflonk"): Proving {
  return {
    async fullProve(input, wasm, zkey) {
      // As with snarkjs, the caller may change its input as soon as this function has returned.
      const copy = copyOf(input) as object;
      return (await import("./prove.ts")).fullProve(protocol, copy, wasm, zkey);
    },
    prove: async (zkey, witness) => (await import("./prove.ts")).prove(protocol, zkey, witness),
  };
}

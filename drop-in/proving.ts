import { readFileSync } from "node:fs";
import type { Proving } from "./types.ts";

type Protocol = "groth16" | "plonk" | "fflonk";

function copyOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOf);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part)]));
}

/** snarkjs 0.7 changed the proofs of PLONK and FFLONK, and the cluster makes only the new ones. */
function assertVerifiable(protocol: Protocol, entry: string | undefined): void {
  if (protocol === "groth16" || entry === undefined) return;
  const manifest = entry.replace(/(?:build[\\/])?[^\\/]+$/, "package.json");
  const { version } = JSON.parse(readFileSync(manifest, "utf8"));
  if (/^0\.[0-6]\./.test(version))
    throw new Error(
      `Nothing was sent: the cluster generates ${protocol.toUpperCase()} proofs in the format of snarkjs 0.7, which this program's snarkjs ${version} (${entry}) can't verify. Upgrade snarkjs, and regenerate the keys and any verifier contract with it.`,
    );
}

/**
 * The client is loaded by the first call, because the hook runs in every process and thread of a program.
 * @param findEntry returns the main file of the snarkjs that will verify the proofs, if the program has one
 */
export function provingOf(protocol: Protocol, findEntry: () => string | undefined): Proving {
  function calls() {
    assertVerifiable(protocol, findEntry());
    return import("./prove.ts");
  }
  return {
    async fullProve(input, wasm, zkey) {
      // As with snarkjs, the caller may change its input as soon as this function has returned.
      const copy = copyOf(input) as object;
      return (await calls()).fullProve(protocol, copy, wasm, zkey);
    },
    prove: async (zkey, witness) => (await calls()).prove(protocol, zkey, witness),
  };
}

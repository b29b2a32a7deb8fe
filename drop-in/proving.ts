import { readFileSync } from "node:fs";
import { logWarning } from "../src/client/warnings.ts";
import type { Proving } from "./types.ts";

type Protocol = "groth16" | "plonk" | "fflonk";

function copyOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOf);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, copyOf(part)]));
}

/**
 * Throws if the program's snarkjs is too old to verify the cluster's proofs. snarkjs 0.7 changed the PLONK
 * and FFLONK proof formats, and the cluster only generates the new ones.
 */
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
 * Warns about the `transcript` option, which forks of snarkjs accept. snarkjs itself ignores it, so the call
 * must still succeed, but the proof isn't the kind that the caller asked for.
 */
function warnOfTranscript(ignored: readonly unknown[]): void {
  if (ignored.some((options) => Object(options).transcript != null))
    logWarning(
      "the transcript option was ignored, so a verifier that expects another transcript will reject the proof. For Cardano, use Groth16",
    );
}

/**
 * Creates `fullProve` and `prove` for a protocol. They load the client lazily, because the hook runs in every
 * process and thread of the user's program.
 *
 * @param findEntry Returns the entry point of the snarkjs that will verify the proofs, if one is installed.
 */
export function createProving(protocol: Protocol, findEntry: () => string | undefined): Proving {
  function loadProver(ignored: readonly unknown[]) {
    warnOfTranscript(ignored);
    assertVerifiable(protocol, findEntry());
    return import("./prove.ts");
  }
  return {
    async fullProve(input, wasm, zkey, ...ignored) {
      // Copy the input before the first await, because snarkjs lets callers modify it as soon as the call
      // returns.
      const copy = copyOf(input) as object;
      return (await loadProver(ignored)).fullProve(protocol, copy, wasm, zkey);
    },
    prove: async (zkey, witness, ...ignored) => (await loadProver(ignored)).prove(protocol, zkey, witness),
  };
}

/**
 * `troika/snarkjs`: drop-in replacements for snarkjs's `groth16`, `plonk` and `fflonk` that prove on a
 * cluster.
 */
import { createRequire } from "node:module";
import { createProving } from "./proving.ts";
import type { Proving } from "./types.ts";

export type { FileArgument, ProofResult, Proving } from "./types.ts";

// biome-ignore lint/suspicious/noExplicitAny: the types are those of the program's own snarkjs
type Own<Name extends string> = Record<Name, (...args: any[]) => Promise<any>>;
type Common = "verify" | "exportSolidityCallData";

/** Finds the entry point of the program's own snarkjs, since this package doesn't include one. */
function findEntry(): string | undefined {
  for (const base of [process.argv[1], `${process.cwd()}/`, import.meta.url]) {
    try {
      return createRequire(base ?? "").resolve("snarkjs");
    } catch (error) {
      if (!["MODULE_NOT_FOUND", "ERR_INVALID_ARG_VALUE"].includes(Object(error).code)) throw error;
    }
  }
  return undefined;
}

function ownSnarkjs() {
  const entry = findEntry();
  if (entry !== undefined) return createRequire(entry)(entry);
  throw new Error(
    "Troika replaces only `fullProve` and `prove`. For other functions, run `npm install snarkjs`.",
  );
}

function namespace<Name extends string = never>(
  protocol: Parameters<typeof createProving>[0],
  ...more: Name[]
): Proving & Own<Common | Name> {
  const others = ["verify", "exportSolidityCallData", ...more].map((name) => [
    name,
    async (...args: unknown[]) => ownSnarkjs()[protocol][name](...args),
  ]);
  return { ...Object.fromEntries(others), ...createProving(protocol, findEntry) };
}

export const groth16: Proving & Own<Common> = namespace("groth16");
export const plonk: Proving & Own<Common | "setup"> = namespace("plonk", "setup");
export const fflonk: Proving & Own<Common | "setup" | "exportSolidityVerifier"> = namespace(
  "fflonk",
  "setup",
  "exportSolidityVerifier",
);

/** Tiny circuits with throw-away keys for each protocol and curve. `make.ts` writes the files in `made/`. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

export interface Scheme {
  readonly protocol: "groth16" | "plonk" | "fflonk";
  readonly curve: "bn128" | "bls12381";
}

const GROTH16: Scheme = { protocol: "groth16", curve: "bn128" };
export const SCHEMES: readonly Scheme[] = [
  GROTH16,
  { protocol: "groth16", curve: "bls12381" },
  { protocol: "plonk", curve: "bn128" },
  { protocol: "plonk", curve: "bls12381" },
  { protocol: "fflonk", curve: "bn128" },
  { protocol: "fflonk", curve: "bls12381" },
];

/** For each test circuit, the schemes that it has keys for and the input used in its recorded proofs. */
export const CIRCUITS = {
  mul: { schemes: SCHEMES, input: { p: 2, s: 3 } },
  // The PLONK prover of snarkjs fails without a public signal.
  nopub: { schemes: SCHEMES.filter(({ protocol }) => protocol !== "plonk"), input: { a: 2, b: 3 } },
  shapes: {
    schemes: SCHEMES,
    input: { line: [1, 2, 3, 4, 5, 6], hidden: [7, 8, 9, 10], m: [11, 12, 13, 14], one: 15, s: 16 },
  },
  bits: { schemes: [GROTH16], input: { tag: 2, s: 3 } },
  bus: { schemes: [GROTH16], input: { p: [1, 2], s: 3 } },
  busarr: { schemes: [GROTH16], input: { p: [1, 2, 3, 4], s: 5 } },
  grid: { schemes: [GROTH16], input: { m: [1, 2, 3, 4], unused: 5, s: 1200, gone: 1000 } },
  single: { schemes: [GROTH16], input: { s: 3 } },
  ordered: { schemes: [GROTH16], input: { root: 51, secret: 7, index: 2 } },
  mul2: { schemes: [], input: {} },
  power: { schemes: [], input: {} },
  mul3: { schemes: [], input: {} },
  empty: { schemes: [], input: {} },
} as const;
export type CircuitName = keyof typeof CIRCUITS;

/** The circuits for whose recorded proofs we also keep snarkjs's calldata. */
export const WITH_CALLDATA: readonly CircuitName[] = ["mul", "nopub"];

export function circuitFiles(
  name: CircuitName,
  { protocol, curve }: Scheme = GROTH16,
): Readonly<Record<"wasm" | "sym" | "zkey" | "recorded" | "calldata", string>> {
  const path = (ending: string) => fileURLToPath(new URL(`made/${curve}/${name}.${ending}`, import.meta.url));
  return {
    wasm: path("wasm"),
    sym: path("sym"),
    zkey: path(`${protocol}.zkey`),
    recorded: path(`${protocol}.json`),
    calldata: path(`${protocol}.calldata.txt`),
  };
}

/** A verifying key, a proof and its public inputs, exactly as snarkjs wrote them. */
export interface Recorded {
  readonly verifying_key: { protocol: string; curve: string; nPublic: number; [field: string]: unknown };
  readonly proof: Record<string, unknown>;
  readonly public_inputs: string[];
}

export function recorded(name: CircuitName, scheme: Scheme = GROTH16): Recorded {
  return JSON.parse(readFileSync(circuitFiles(name, scheme).recorded, "utf8"));
}

/**
 * Returns the path of a fixture in `cases/`, which contains inputs and outputs in the formats that users and
 * provers write.
 */
export function caseFile(name: string): string {
  return fileURLToPath(new URL(`cases/${name}`, import.meta.url));
}

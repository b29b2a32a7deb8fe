// Keys and proofs that were generated and verified by gnark 0.10 and 0.16, in both its JSON and binary
// formats. They cover these test circuits:
//
// - plain: Product = X·Y and Sums = [X + Y, X - Y], with X = 3 and Y = 5. It has no commitment.
// - range: plain, plus a `rangecheck` of X and Y, which adds one commitment.
// - committed-public: plain, plus `Commit(X, Sums[1], Product)`.
// - only-public: plain, plus `Commit(Product)`.
// - three: plain, plus a = `Commit(X, Sums[0])`, b = `Commit(Y, a, Product)` and `Commit(a·b, b)`.
// - no-public: X³ = 27 with a range check, and no public variables.
// - wrap: a range check, and the five public signals of `sp1Fixture("6.1")`.
//
// The PLONK keys' JSON omits `Kzg.Lines`, which would add 66 kB.

import { readdirSync, readFileSync } from "node:fs";
import type { Fields } from "../../../src/proofs/systems/circom/protocol.ts";

export interface GnarkVector {
  readonly name: string;
  readonly system: "groth16" | "gnark-plonk";
  readonly commitment_hash: "default" | "keccak256" | "sha256";
  readonly vk: Fields;
  readonly proof: Fields;
  readonly public: string;
  /** The binary encodings from gnark's `WriteTo`, `WriteRawTo` and `MarshalSolidity`, in hex. */
  readonly files: {
    readonly vk?: string;
    readonly vk_raw?: string;
    readonly proof: string;
    readonly proof_raw: string;
    readonly proof_solidity?: string;
  };
}

const DIRECTORY = new URL("vectors/", import.meta.url);

export function gnarkVector(name: string): GnarkVector {
  const content = JSON.parse(readFileSync(new URL(`${name}.json`, DIRECTORY), "utf8"));
  return { name, system: name.includes("plonk") ? "gnark-plonk" : "groth16", ...content };
}

export function validGnarkVectors(): readonly GnarkVector[] {
  return readdirSync(DIRECTORY)
    .filter((file) => !file.includes("forgeable"))
    .map((file) => gnarkVector(file.replace(/\.json$/, "")));
}

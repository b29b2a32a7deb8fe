// Determines which proving keys the built-in prover accepts. This file doesn't load the arithmetic code, so
// the main thread and the CLI can use it.

import type { CurveName, ProvingKey } from "../files/binary-files.ts";
import { pointDoubles } from "./curve-parameters.ts";

/**
 * The maximum domain size for Groth16. The FFT reduces lazily, so its values grow in each round.
 * groth16/fft.ts asserts that its floating-point products are still exact at this size.
 */
export const DOMAIN_MAX = 2 ** 23;
/**
 * The maximum number of PLONK gates. At this size, the loaded key and each proof use 2.3 GB apiece. Larger
 * keys are untested.
 */
export const GATES_MAX = 2 ** 20;
/**
 * The maximum size of a Groth16 key. Such a key has fewer than 2^31 32-bit words, so every index into its
 * constraints, points and scalars fits in a signed 32-bit integer.
 */
const FILE_BYTES_MAX = 8e9;

/**
 * Returns the maximum number of signals, in whole millions: 22 on BN254, and 14 on BLS12-381. A Groth16 key
 * stores up to one G2 point per signal in a single typed array, which must stay below 4 GiB to be sent to
 * another thread.
 */
const millionSignalsMax = (curve: CurveName): number =>
  Math.floor(2 ** 32 / (8 * pointDoubles(curve, 2)) / 1e6);

const isSupported = ({ verifying_key }: ProvingKey): boolean => verifying_key.protocol !== "fflonk";

function excessOf({ domain, bytes, witness_size, verifying_key }: ProvingKey): string | undefined {
  const millions = millionSignalsMax(verifying_key.curve);
  if (witness_size > millions * 1e6) return `more than ${millions} million signals`;
  if (verifying_key.protocol === "plonk")
    return domain > GATES_MAX ? `more than 2^${Math.log2(GATES_MAX)} gates` : undefined;
  if (domain > DOMAIN_MAX) return `more than 2^${Math.log2(DOMAIN_MAX)} constraints`;
  return bytes > FILE_BYTES_MAX ? `more than ${FILE_BYTES_MAX / 1e9} GB` : undefined;
}

export function fits(header: ProvingKey): boolean {
  return isSupported(header) && excessOf(header) === undefined;
}

/** Returns a warning for a key that the built-in prover would accept if it were smaller. */
export function sizeWarning(header: ProvingKey): string | undefined {
  const excess = excessOf(header);
  if (!isSupported(header) || excess === undefined) return undefined;
  return `The key has ${excess}, which is too large for the built-in prover. Pools use snarkjs instead, which is several times slower and needs four times the key's size in memory. Install rapidsnark 0.1.0 or later, and set RAPIDSNARK to its path on each pool.`;
}

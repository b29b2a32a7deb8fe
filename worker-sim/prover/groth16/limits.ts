// Which proving keys the built-in prover accepts. This file loads no arithmetic, so the main thread and the command line can use it.

import { isOnBn254, type ProvingKey } from "../binary-files.ts";

/** The FFT reduces its values lazily, so they grow in each round. A larger domain would make its floating-point products inexact (fft.ts). */
export const DOMAIN_MAX = 2 ** 23;
/**
 * A zkey of this size has fewer than 2^31 words of 32 bits, so every index into its constraints, points and scalars fits a signed 32-bit
 * integer.
 */
const FILE_BYTES_MAX = 8e9;
/** A key has up to one G2 point of 192 bytes for each signal, in one typed array, which must stay below 4 GiB to be sent to another thread. */
const SIGNALS_MAX = 22e6;

function excessOf({ domain, bytes, witness_size }: ProvingKey): string | undefined {
  if (domain > DOMAIN_MAX) return `more than 2^${Math.log2(DOMAIN_MAX)} constraints`;
  if (bytes > FILE_BYTES_MAX) return `more than ${FILE_BYTES_MAX / 1e9} GB`;
  return witness_size > SIGNALS_MAX ? `more than ${SIGNALS_MAX / 1e6} million signals` : undefined;
}

export function fits(header: ProvingKey): boolean {
  return isOnBn254(header) && excessOf(header) === undefined;
}

/** Returns a warning for a Groth16 key on BN254 that is too large for the built-in prover. */
export function sizeWarning(header: ProvingKey): string | undefined {
  const excess = excessOf(header);
  if (!isOnBn254(header) || excess === undefined) return undefined;
  return `The key has ${excess}, which is beyond the built-in prover. Pools use snarkjs instead, which is several times slower and needs four times the key's size in memory. Install rapidsnark, and give pools its path in RAPIDSNARK.`;
}

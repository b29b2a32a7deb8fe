// Adds the curve to a proof that a user downloads. This file doesn't import the curves, so that the dashboard
// can use it.

/**
 * Returns the proof with its key's `curve`, or unchanged if the key has none. rapidsnark leaves that field
 * out, and snarkjs then formats the proof's calldata for BN254 without any warning.
 */
export function withCurveOf(key: unknown, proof: unknown): unknown {
  const { curve } = Object(key);
  return typeof curve === "string" && Object(proof).curve !== curve ? { ...Object(proof), curve } : proof;
}

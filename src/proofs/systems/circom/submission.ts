// Verifies a proof in any format that a prover may submit. The router and the pool both use this, so that a pool
// never withholds a proof that the cluster would accept.

import type { Curve } from "../../curves/curve.ts";
import { Malformed } from "../../verification/malformed.ts";
import type { Steps } from "../../verification/steps.ts";
import { type Fields, keyVerifier, type Protocol } from "./protocol.ts";

/**
 * Converts hex signals, which gnark wrappers often print, to the decimal form that tasks store. The verifier
 * checks their range later.
 */
export function inDecimal<Signals>(signals: Signals): Signals {
  if (!Array.isArray(signals)) return signals;
  const isHex = (signal: unknown) => typeof signal === "string" && /^0x[0-9a-f]{1,64}$/i.test(signal);
  return signals.map((signal) => (isHex(signal) ? BigInt(signal).toString() : signal)) as Signals;
}

/** Returns submitted public signals in the form that we store and verify. */
export function canonicalSignals<Signals>({ dialect }: Protocol, signals: Signals): Signals {
  return dialect ? inDecimal(signals) : signals;
}

/** Returns the proof in the format that we store, or throws `Malformed` if it is invalid. */
export type SubmissionVerifier = (proof: unknown, signals: unknown) => Steps<{ readonly proof: unknown }>;

/** Like `keyVerifier`, but first converts the proof and its signals from the protocol's dialect. */
export function submissionVerifier(protocol: Protocol, key: object, curve?: Curve): SubmissionVerifier {
  const verify = keyVerifier(protocol, key, curve);
  return function* (given, signals) {
    const proof = protocol.dialect ? yield* protocol.dialect.proof(given, key as Fields) : given;
    const verdict = yield* verify(proof, canonicalSignals(protocol, signals));
    if (!verdict.valid) throw new Malformed(verdict.reason);
    return { proof };
  };
}

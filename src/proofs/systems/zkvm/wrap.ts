// The on-chain proof format that SP1 and RISC Zero share: a four-byte selector that identifies the version,
// followed by 32-byte words. A Groth16 proof has eight words.

import { bytesToHex } from "@noble/hashes/utils.js";
import { readBytes } from "../../encoding/bytes.ts";
import { bytesToField } from "../../encoding/field.ts";
import { Malformed, PairingFailed, WrongProver } from "../../verification/malformed.ts";
import type { Steps } from "../../verification/steps.ts";
import { type KeyVerifier, keyVerifier } from "../circom/protocol.ts";
import type { VerifyingKey } from "../groth16/key.ts";
import { groth16 } from "../groth16/protocol.ts";

/** A soundness defect that was published after circuits had started to accept a version by default. */
export interface Advisory {
  /** Why the version is rejected. */
  readonly defect: string;
  /** The warning for a circuit that lists the version. */
  readonly warning: string;
}

/** A zkVM version that has its own proof format or key. */
export interface WrapVersion<Key = VerifyingKey> {
  /** The first release that produced these proofs. */
  readonly version: string;
  /** The proof's first four bytes, in hex. */
  readonly selector: string;
  /**
   * Why this version is disabled by default. If set, only circuits that list the version accept its proofs.
   */
  readonly caution?: string;
  /** If set, only circuits that choose the version accept its proofs, and they carry a warning. */
  readonly advisory?: Advisory;
  readonly key: Key;
}

/** The size limit for a wrapped proof. It is large enough for PLONK. */
const ANY_WRAP_BYTES_MAX = 1_024;
const SELECTOR_BYTES = 4;
export const WORD_BYTES = 32;
/** The size of a Groth16 proof, whose words are A.x, A.y, B.x1, B.x0, B.y1, B.y0, C.x and C.y. */
export const PROOF_BYTES = 8 * WORD_BYTES;

const verifiers = new Map<VerifyingKey, KeyVerifier>();
let replacement: ((signals: number) => VerifyingKey) | undefined;

/**
 * Replaces the real verifying keys, so that tests can generate proofs with throwaway keys. Only tests call
 * this, and no setting or request can reach it. Pass undefined to restore the real keys.
 */
export function unsafeReplaceWrapKeys(keyFor: typeof replacement): void {
  replacement = keyFor;
  verifiers.clear();
}

/** Returns the versions that a circuit accepts if it doesn't list any. */
export function defaultVersions(versions: readonly WrapVersion<unknown>[]): readonly string[] {
  return versions
    .filter(({ caution, advisory }) => caution === undefined && advisory === undefined)
    .map(({ version }) => version);
}

export function selectorOf(proof: Uint8Array): string {
  return bytesToHex(proof.subarray(0, SELECTOR_BYTES));
}

/**
 * Looks up a proof's version by its selector, and returns it with the remaining bytes. Throws if the version
 * is unknown or not accepted.
 */
export function selectVersion<Version extends WrapVersion<unknown>>(
  system: string,
  versions: readonly Version[],
  accepted: readonly string[] | undefined,
  proof: Uint8Array,
  wrap = "Groth16",
): { readonly version: Version; readonly body: Uint8Array } {
  const selector = selectorOf(proof);
  const version = versions.find((entry) => entry.selector === selector);
  const usable = accepted ?? defaultVersions(versions);
  if (version === undefined) {
    const choices = versions
      .filter((entry) => usable.includes(entry.version))
      .map((entry) => `${entry.version} (0x${entry.selector})`);
    throw new WrongProver(
      `unknown selector 0x${selector}: check the prover's version and mode. The circuit accepts a ${wrap} wrap from ${system} ${choices.join(" or ")}`,
    );
  }
  if (!usable.includes(version.version)) {
    const flaw = version.advisory?.defect ?? version.caution;
    const why = flaw === undefined ? "" : ` (${flaw})`;
    throw new WrongProver(
      `the proof comes from ${system} ${version.version}${why}, but the circuit accepts ${usable.join(", ")}`,
    );
  }
  return { version, body: proof.subarray(SELECTOR_BYTES) };
}

export function requireLength(body: Uint8Array, expected: number, what: string): void {
  if (body.length !== expected) {
    throw new Malformed(
      `${what} must be ${expected + SELECTOR_BYTES} bytes, but this one is ${body.length + SELECTOR_BYTES}`,
    );
  }
}

export function wordAt(words: Uint8Array, index: number): Uint8Array {
  return words.subarray(index * WORD_BYTES, (index + 1) * WORD_BYTES);
}

/**
 * Verifies an eight-word Groth16 proof, and returns the signals as decimal strings. Throws `Malformed` if it
 * is invalid.
 */
export function* requireProof(
  { key }: WrapVersion,
  words: Uint8Array,
  signals: readonly bigint[],
): Steps<readonly string[]> {
  const word = (index: number) => bytesToField(wordAt(words, index)).toString();
  const proof = {
    pi_a: [word(0), word(1), "1"],
    pi_b: [
      [word(3), word(2)],
      [word(5), word(4)],
      ["1", "0"],
    ],
    pi_c: [word(6), word(7), "1"],
  };
  const publicInputs = signals.map(String);
  const verify =
    verifiers.get(key) ??
    keyVerifier(groth16, replacement?.(key.nPublic) ?? key, undefined, new PairingFailed());
  verifiers.set(key, verify);
  const verdict = yield* verify(proof, publicInputs);
  if (!verdict.valid) throw verdict.pairing_failed ? new PairingFailed() : new Malformed(verdict.reason);
  return publicInputs;
}

/** Decodes a proof object, which must have exactly the two given hex fields. */
export function readProof(
  proof: unknown,
  [proofField, valuesField]: readonly [string, string],
  valuesBytesMax: number,
): { readonly proof: Uint8Array; readonly values: Uint8Array } {
  const fields = typeof proof === "object" && proof !== null ? proof : {};
  if (Object.keys(fields).sort().join() !== [proofField, valuesField].sort().join()) {
    throw new WrongProver(`the proof must be an object with the fields ${proofField} and ${valuesField}`);
  }
  const { [proofField]: bytes, [valuesField]: values } = fields as Record<string, unknown>;
  if (typeof bytes === "string" && bytes.length > 2 + 2 * ANY_WRAP_BYTES_MAX) {
    throw new WrongProver(
      `${proofField} is longer than ${ANY_WRAP_BYTES_MAX} bytes, so it isn't a wrapped proof: check the prover's mode`,
    );
  }
  return {
    proof: readBytes(bytes, proofField, ANY_WRAP_BYTES_MAX),
    values: readBytes(values, valuesField, valuesBytesMax),
  };
}

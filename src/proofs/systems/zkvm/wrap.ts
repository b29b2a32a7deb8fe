// What the proofs of SP1 and RISC Zero have in common: a selector of four bytes that names the version, and a proof
// in words of 32 bytes, as contracts take it. One of Groth16 has eight.

import { bytesToHex } from "@noble/hashes/utils.js";
import { readBytes } from "../../bytes.ts";
import { bytesToField } from "../../field.ts";
import { Malformed } from "../../malformed.ts";
import type { Steps } from "../../steps.ts";
import { type KeyVerifier, keyVerifier } from "../circom/protocol.ts";
import type { VerifyingKey } from "../groth16/key.ts";
import { groth16 } from "../groth16/protocol.ts";

/** A version of a zkVM whose proofs have a format or a key of their own. */
export interface WrapVersion<Key = VerifyingKey> {
  /** The first release that made such proofs. */
  readonly version: string;
  /** Eight hexadecimal digits. */
  readonly selector: string;
  /** Why proofs of this version count only for circuits that list it. */
  readonly caution?: string;
  /** Why users should leave a version that is still accepted by default. */
  readonly advisory?: string;
  readonly key: Key;
}

/** The limit leaves room for a PLONK wrap. */
const ANY_WRAP_BYTES_MAX = 1_024;
const SELECTOR_BYTES = 4;
export const WORD_BYTES = 32;
/** A.x A.y B.x1 B.x0 B.y1 B.y0 C.x C.y */
export const PROOF_BYTES = 8 * WORD_BYTES;

const verifiers = new Map<VerifyingKey, KeyVerifier>();
let replacement: ((signals: number) => VerifyingKey) | undefined;

/** Only the entry points of tests call this, to make proofs under throw-away keys. No setting and no request leads here. */
export function unsafeReplaceWrapKeys(keyFor: (signals: number) => VerifyingKey): void {
  replacement = keyFor;
  verifiers.clear();
}

export function defaultVersions(versions: readonly WrapVersion<unknown>[]): readonly string[] {
  return versions.filter(({ caution }) => caution === undefined).map(({ version }) => version);
}

export function selectorOf(proof: Uint8Array): string {
  return bytesToHex(proof.subarray(0, SELECTOR_BYTES));
}

/** The entry of the table that a proof belongs to, and the bytes after the selector. */
export function selectVersion<Version extends WrapVersion<unknown>>(
  system: string,
  versions: readonly Version[],
  accepted: readonly string[] | undefined,
  proof: Uint8Array,
  wrap = "Groth16",
): { readonly version: Version; readonly body: Uint8Array } {
  const selector = selectorOf(proof);
  const version = versions.find((entry) => entry.selector === selector);
  if (version === undefined) {
    const known = versions.map((entry) => `0x${entry.selector} (${entry.version})`).join(", ");
    throw new Malformed(
      `unknown selector 0x${selector}: the supported versions of ${system} use ${known} for a ${wrap} wrap`,
    );
  }
  const usable = accepted ?? defaultVersions(versions);
  if (!usable.includes(version.version)) {
    const why = version.caution === undefined ? "" : ` (${version.caution})`;
    throw new Malformed(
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

/** Verifies the eight words, and returns the signals as decimals. */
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
  const public_inputs = signals.map(String);
  const verify = verifiers.get(key) ?? keyVerifier(groth16, replacement?.(key.nPublic) ?? key);
  verifiers.set(key, verify);
  const verdict = yield* verify(proof, public_inputs);
  if (!verdict.valid) throw new Malformed(verdict.reason);
  return public_inputs;
}

/** Two fields of a proof, and no others, as bytes. */
export function readProof(
  proof: unknown,
  [proofField, valuesField]: readonly [string, string],
  valuesBytesMax: number,
): { readonly proof: Uint8Array; readonly values: Uint8Array } {
  const fields = typeof proof === "object" && proof !== null ? proof : {};
  if (Object.keys(fields).sort().join() !== [proofField, valuesField].sort().join()) {
    throw new Malformed(`the proof must be an object with the fields ${proofField} and ${valuesField}`);
  }
  const { [proofField]: bytes, [valuesField]: values } = fields as Record<string, unknown>;
  return {
    proof: readBytes(bytes, proofField, ANY_WRAP_BYTES_MAX),
    values: readBytes(values, valuesField, valuesBytesMax),
  };
}

/**
 * Proofs of examples/sp1/guest by sp1-sdk 6.10.0.
 * - `valid` is for `TEXT`.
 * - `panic` is for bytes that are no text. The example's prover refuses to make it, but the SDK does not.
 * - `incomplete` is the proof of the first of its two shards, which the SDK does not return, inside the file of `panic`.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

export const TEXT = "one\ntwo\nthree\n";
export const TEXT_HASH = `0x${createHash("sha256").update(TEXT).digest("hex")}`;
/** The hash, and the number of lines in 64 bits. */
export const PUBLIC_VALUES = `${TEXT_HASH}0300000000000000`;

export const definition = {
  system: "sp1-compressed",
  program_vkey: "0x00fa15c4e9aa991c787eea8b660fcba16b88ecbc725c3f78492dc104791ab428",
} as const;

export const recorded = (name: "valid" | "panic" | "incomplete"): Buffer =>
  readFileSync(new URL(`${name}.bin`, import.meta.url));

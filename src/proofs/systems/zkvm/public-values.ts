// The output of a zkVM program: SP1 calls it public values, RISC Zero calls it the journal. The program's
// author decides what is in it, and a task may state in advance what it must be.

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import * as z from "zod";
import { readBytes } from "../../encoding/bytes.ts";
import { StatementMismatch } from "../../verification/malformed.ts";
import type { PublicValuesCondition } from "../system.ts";

export const PUBLIC_VALUES_BYTES_MAX = 256_000;
/**
 * Prefixes are limited because each task stores its own. To pin more, use a hash of the entire output, which
 * takes only 32 bytes.
 */
const PREFIX_BYTES_MAX = 4_096;

const hexadecimal = (max: number) =>
  z
    .string()
    .max(2 + 2 * max, { error: `must be at most ${max} bytes` })
    .regex(/^0x[0-9a-fA-F]*$/, { error: 'must be "0x" followed by hexadecimal digits' })
    .refine((text) => text.length % 2 === 0, { error: "must have an even number of digits" })
    .toLowerCase();

/** The schema for a zkVM task's `expect` field. */
export const expectedPublicValues = z.union(
  [
    z.strictObject({
      sha256: z
        .string()
        .regex(/^(?:0x)?[0-9a-fA-F]{64}$/, { error: "must be 64 hexadecimal digits" })
        .toLowerCase(),
    }),
    z.strictObject({
      prefix: hexadecimal(PREFIX_BYTES_MAX).refine((text) => text !== "0x", {
        error: "is empty, so a proof of any input would match it",
      }),
    }),
    z.strictObject({ equals: hexadecimal(PUBLIC_VALUES_BYTES_MAX) }),
  ],
  {
    error:
      "must have one of the fields sha256 (64 hexadecimal digits), " +
      `prefix (0x and at most ${PREFIX_BYTES_MAX} bytes) and equals (0x and at most ${PUBLIC_VALUES_BYTES_MAX} bytes)`,
  },
);

/**
 * Converts `expect` to its stored form. `equals` is replaced by its hash, so a pending task doesn't have to
 * store the full values.
 */
export function conditionOf(expected: z.output<typeof expectedPublicValues>): PublicValuesCondition {
  if ("prefix" in expected) return expected;
  if ("sha256" in expected) return { sha256: expected.sha256.replace(/^0x/, "") };
  return { sha256: bytesToHex(sha256(readBytes(expected.equals, "equals", PUBLIC_VALUES_BYTES_MAX))) };
}

/** Throws `StatementMismatch` if the values don't meet the condition. `digest` must be their SHA-256. */
export function requireCondition(
  condition: PublicValuesCondition | undefined,
  values: Uint8Array,
  digest: Uint8Array,
  name: string,
): void {
  if (condition === undefined) return;
  if ("sha256" in condition) {
    if (bytesToHex(digest) !== condition.sha256)
      throw new StatementMismatch(`the SHA-256 of ${name} does not match the task's expect`);
    return;
  }
  const length = (condition.prefix.length - 2) / 2;
  if (`0x${bytesToHex(values.subarray(0, length))}` !== condition.prefix) {
    throw new StatementMismatch(`${name} does not start with the task's ${length}-byte expect.prefix`);
  }
}

/** SHA-256 and canonical JSON. */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { writeExactJson } from "../../util/exact-numbers.ts";
import { withSortedKeys } from "../../util/objects.ts";

const encoder = new TextEncoder();
/** Up to this size, hashing in JavaScript is cheaper than calling `crypto.subtle`. */
const FEW_BYTES = 1_024;

export async function sha256Hex(data: Uint8Array | string): Promise<string> {
  const bytes = typeof data === "string" ? encoder.encode(data) : data;
  if (bytes.length <= FEW_BYTES) return bytesToHex(sha256(bytes));
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>));
  return bytesToHex(digest);
}

/** Compares in constant time. */
export function equalDigests(a: string, b: string): boolean {
  let difference = a.length ^ b.length;
  for (let i = 0; i < a.length; i++) difference |= a.charCodeAt(i) ^ b.charCodeAt(i);
  return difference === 0;
}

/**
 * Serializes a value as compact JSON with sorted keys, so that equal values produce identical text. Integer
 * keys come first, unlike in the function of the same name for verifying keys. Don't change this order,
 * because stored digests depend on it.
 */
export function canonicalJson(value: unknown): string {
  return writeExactJson(withSortedKeys(value));
}

// The hash that names a verifying key.

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";

/**
 * SHA-256, in hex, of the key's JSON with keys sorted and no white space. Provers announce it, contexts contain it, the
 * manifest of the keys lists it.
 */
export function verifyingKeyHash(key: unknown): string {
  return bytesToHex(sha256(utf8ToBytes(canonicalJson(key))));
}

/** Fields that are undefined are left out, as JSON.stringify does. */
export function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(",")}]`;
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const fields = Object.entries(value)
    .filter(([, field]) => field !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${canonicalJson(field)}`).join(",")}}`;
}

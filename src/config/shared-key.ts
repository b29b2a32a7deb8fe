/**
 * Derives the key that two replicas on different hosts share. It is computed from the cluster's secret, so
 * adding a host doesn't require a stored list of keys.
 */
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";

export function sharedKey(secret: string, one: string, other: string): string {
  return bytesToHex(hmac(sha256, utf8ToBytes(secret), utf8ToBytes([one, other].sort().join(" "))));
}

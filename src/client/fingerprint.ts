/**
 * Computes fingerprints, by which the cluster recognizes a task that has been sealed again, and an application
 * recognizes an input. They are keyed, because a plain hash would confirm a guess at the private inputs.
 */
import { withSortedKeys } from "../util/objects.ts";
import { encodeBody, notSent } from "./encode.ts";
import { hexOf } from "./files.ts";

const SECRET_CHARACTERS_MIN = 32;
const HMAC = { name: "HMAC", hash: "SHA-256" };

/**
 * @param content Plain JSON values and exact numbers. The order of their keys doesn't matter.
 * @param name What to call the secret in an error.
 */
export async function fingerprintOf(content: object, secret: unknown, name: string): Promise<string> {
  if (typeof secret !== "string" || secret.length < SECRET_CHARACTERS_MIN)
    throw notSent(
      `${name} must be a string of at least ${SECRET_CHARACTERS_MIN} random characters; create one with \`openssl rand -hex 32\``,
    );
  const encoder = new TextEncoder();
  const key = await crypto.subtle.importKey("raw", encoder.encode(secret), HMAC, false, ["sign"]);
  return hexOf(await crypto.subtle.sign(HMAC, key, encoder.encode(encodeBody(withSortedKeys(content)))));
}

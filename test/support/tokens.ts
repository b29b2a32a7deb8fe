/**
 * Builds `TROIKA_TOKENS` entries for tests. The stored format is hardcoded here, because it must never
 * change.
 */
import { createHash } from "node:crypto";

/**
 * Builds one `TROIKA_TOKENS` entry.
 *
 * @param token The secret. Defaults to the name.
 */
export function tokenEntryOf(name: string, role: string, circuits?: readonly string[], token = name) {
  const text = role === "backup" || circuits !== undefined ? `restricted ${token}` : token;
  return {
    name,
    ...(role === "backup" ? { role: "viewer", backup: true } : { role }),
    ...(circuits && { circuits }),
    sha256: createHash("sha256").update(text).digest("hex"),
  };
}

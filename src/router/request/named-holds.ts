/**
 * Reads the names of holds from a request. A name is the idempotency key of the upload that placed the hold.
 * The schemas drop it from file references, so that no task or circuit can store it.
 */
import { HOLD_CHARACTERS_MAX } from "../../proofs/systems/fields.ts";
import type { EndsHolds, NamedHold } from "../../state-machine/file-records.ts";
import { withoutMembers } from "./json-bytes.ts";

export const UPLOAD_ROUTE = "POST /api/v1/files";

export type HoldName = Omit<NamedHold, "scope">;

/** Returns the holds that these file references name. They may be in a list or a record. */
export function holdsIn(references: unknown): readonly HoldName[] {
  if (typeof references !== "object" || references === null) return [];
  return Object.values(references).flatMap((reference) => {
    const { file_id, hold } = Object(reference);
    // No schema checks a completion's name. If it is too long, it matches no hold even after we truncate it.
    return typeof file_id === "string" && typeof hold === "string"
      ? { file_id, key: hold.slice(0, HOLD_CHARACTERS_MAX + 1) }
      : [];
  });
}

/** Returns the command's field for ending these holds. Keys are scoped to a token, so it can name only its own. */
export function endingHolds({ token }: { readonly token: string }, names: readonly HoldName[]): EndsHolds {
  return names.length === 0
    ? {}
    : { holds: names.map((name) => ({ ...name, scope: scopeOf(token, UPLOAD_ROUTE) })) };
}

export function scopeOf(token: string, route: string): string {
  return `${token} ${route}`;
}

/**
 * Removes the names of holds from a submission, before it is hashed for its idempotency key. A restarted
 * service uploads its files again, which changes the names but not the request. Stored digests cover the
 * body's exact bytes, and may come from a request without names, so we can't hash the parsed value instead.
 */
export function withoutHolds(body: Uint8Array, layout: "task" | "batch"): Uint8Array {
  return withoutMembers(body, [...(layout === "batch" ? ["items", "*"] : []), "files", "*", "hold"]);
}

/**
 * Defines the entries of `TROIKA_TOKENS`.
 *
 * Existing lists store the `backup` role as `viewer` with a flag, and hash the tokens that have that flag or
 * `circuits` with a prefix. Neither can change without invalidating those tokens.
 */
import * as z from "zod";
import { LIMITED_ROLES, type TokenSecret } from "../state-machine/token-records.ts";

/**
 * `viewer` has only the read access that all roles share. `backup` can also read exports and all files, and
 * report backups. Neither can modify data.
 */
export const ROLES = ["submitter", "prover", "viewer", "backup", "operator"] as const;
export type Role = (typeof ROLES)[number];

export const TOKEN_NAME = /^[A-Za-z0-9._-]{1,64}$/;
/** A circuit name, with `*` as a wildcard. */
export const CIRCUIT_PATTERN = /^[A-Za-z0-9._:*-]{1,128}$/;
/** The maximum number of circuit patterns per token, so that an entry fits in one Cloudflare secret. */
export const PATTERNS_MAX = 32;
export { LIMITED_ROLES };
export const tokensAllowed =
  "a JSON list of {name, role, sha256}, as written by `troika token`, where role is submitter, prover, viewer or operator, and sha256 is the token's SHA-256 as 64 hex digits";

/** A bearer token. Only its hash is stored. */
export interface TokenEntry {
  readonly name: string;
  readonly role: Exclude<Role, "backup">;
  /** Set if the token's real role is `backup`. In that case, `role` is `viewer`. */
  readonly backup?: true;
  /** The token is limited to the circuits that match one of these patterns. */
  readonly circuits?: readonly string[];
  /** SHA-256 of {@link hashedText}, 64 lower-case hex digits. */
  readonly sha256: string;
  /** When the token expires, as an RFC 3339 timestamp. A rotated token is accepted until then. */
  readonly expires?: string;
}

type Rights = Pick<TokenEntry, "role" | "backup" | "circuits">;

export function roleOf({ role, backup }: Rights): Role {
  return backup ? "backup" : role;
}

/** Converts an entry to the form that the cluster stores. */
export function secretOf(entry: TokenEntry): TokenSecret {
  const { name, sha256, circuits, expires } = entry;
  const expiry = expires === undefined ? {} : { expires_at: Math.max(0, Date.parse(expires)) };
  return { name, sha256, role: roleOf(entry), ...(circuits && { circuits }), ...expiry };
}

/** Encodes a role as the fields of an entry. This is the inverse of `roleOf`. */
export function storedRole(role: Role): Rights {
  return role === "backup" ? { role: "viewer", backup: true } : { role };
}

/** Whether the token has fields without which it would get the wrong permissions. */
export function hasNewerRights({ backup, circuits }: Rights): boolean {
  return backup !== undefined || circuits !== undefined;
}

/**
 * Returns the text to hash for a token. Tokens with newer fields get a prefix, so that they stop working if
 * those fields are removed. The holder can't just send the prefixed text, because a token can't contain a
 * space.
 */
export function hashedText(token: string, newerRights: boolean): string {
  return newerRights ? `restricted ${token}` : token;
}

const tokenEntry = z
  .object({
    name: z.string().regex(TOKEN_NAME),
    role: z.enum(ROLES).exclude(["backup"]),
    backup: z.literal(true).exactOptional(),
    circuits: z.array(z.string().regex(CIRCUIT_PATTERN)).min(1).max(PATTERNS_MAX).readonly().exactOptional(),
    sha256: z
      .string()
      .regex(/^[0-9a-fA-F]{64}$/)
      .transform((text) => text.toLowerCase()),
    expires: z.iso.datetime({ offset: true }).exactOptional(),
  })
  .refine(({ role, backup }) => backup === undefined || role === "viewer")
  .refine((entry) => entry.circuits === undefined || LIMITED_ROLES.includes(roleOf(entry)));

/** A Cloudflare secret holds about 45 tokens. Additional tokens go in `TROIKA_TOKENS_2` and so on. */
export const MORE_TOKENS = /^TROIKA_TOKENS_\d+$/;
export const tokenList = z
  .string({ error: tokensAllowed })
  .transform((text, context): unknown => {
    try {
      return JSON.parse(text);
    } catch {
      context.addIssue({ code: "custom", message: tokensAllowed });
      return z.NEVER;
    }
  })
  .pipe(z.array(tokenEntry));

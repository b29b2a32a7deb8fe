/**
 * The entries of `TROIKA_TOKENS`. Routers of older releases share the list during a deployment or after a rollback. They refuse
 * all of it for an unknown role, and ignore unknown fields. So an entry always has a role that they know, and a token with a
 * newer field has a hash that they cannot match.
 */
import * as z from "zod";
import { LIMITED_ROLES, type TokenSecret } from "../state-machine/token-records.ts";

/** `viewer` reads what every role may read. `backup` also reads exports and all files, and reports backups. Neither changes any data. */
export const ROLES = ["submitter", "prover", "viewer", "backup", "operator"] as const;
export type Role = (typeof ROLES)[number];

export const TOKEN_NAME = /^[A-Za-z0-9._-]{1,64}$/;
/**
 * The installer gives these names to root's token and to that of the backup job. They may differ between hosts, so the digest by which hosts
 * compare their tokens leaves them out. Release 0.8.0 computes the same digest, so this rule can't change.
 */
export const isInstallerToken = (name: string): boolean =>
  /^(?:admin|nightly-backup)(?:-coordinator-\d+)?(?:-\d+)?$/.test(name);
/** Such a token belongs to one of several hosts, and never leaves it. */
export const endsWithHost = (name: string): boolean =>
  isInstallerToken(name) && name.includes("-coordinator-");
/** Root's token on a single server. People and programs use it too, so it stays valid when the cluster grows. */
export const isFirstAdmin = (name: string): boolean => /^admin(?:-\d+)?$/.test(name);
/** The name of a circuit, in which `*` stands for any text. */
export const CIRCUIT_PATTERN = /^[A-Za-z0-9._:*-]{1,128}$/;
/** An entry must fit into one secret of Cloudflare. */
export const PATTERNS_MAX = 32;
export { LIMITED_ROLES };
export const tokensAllowed =
  "a JSON list of {name, role, sha256}, as written by `troika token`, where role is submitter, prover, viewer or operator, and sha256 is the token's SHA-256 as 64 hex digits";

/** A bearer token. Only its hash is stored. */
export interface TokenEntry {
  readonly name: string;
  readonly role: Exclude<Role, "backup">;
  /** The token has the role `backup`, and `role` is `viewer`. */
  readonly backup?: true;
  /** The token is limited to the circuits that match one of these patterns. */
  readonly circuits?: readonly string[];
  /** SHA-256 of {@link hashedText}, 64 lower-case hex digits. */
  readonly sha256: string;
  /** RFC 3339. A token that was rotated is accepted until then. */
  readonly expires?: string;
}

type Rights = Pick<TokenEntry, "role" | "backup" | "circuits">;

export function roleOf({ role, backup }: Rights): Role {
  return backup ? "backup" : role;
}

/** An entry in the form in which the cluster stores it. */
export function secretOf(entry: TokenEntry): TokenSecret {
  const { name, sha256, circuits, expires } = entry;
  const expiry = expires === undefined ? {} : { expires_at: Math.max(0, Date.parse(expires)) };
  return { name, sha256, role: roleOf(entry), ...(circuits && { circuits }), ...expiry };
}

/** The fields in which an entry stores a role. */
export function storedRole(role: Role): Rights {
  return role === "backup" ? { role: "viewer", backup: true } : { role };
}

/** Tells whether older routers would give the token other rights than it has. */
export function hasNewerRights({ backup, circuits }: Rights): boolean {
  return backup !== undefined || circuits !== undefined;
}

/** No release accepts a token with a space, so the holder cannot send the prefixed text itself to an older router. */
export function hashedText(token: string, newer_rights: boolean): string {
  return newer_rights ? `restricted ${token}` : token;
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

/** A secret of Cloudflare holds about 45 tokens. Further ones are in `TROIKA_TOKENS_2` and so on. */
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

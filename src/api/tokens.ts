/** Schemas for the tokens that the cluster stores. */
import * as z from "zod";
import { CIRCUIT_PATTERN, PATTERNS_MAX, ROLES, TOKEN_NAME } from "../config/tokens.ts";
import { DAY_MS } from "../config/variables.ts";

const OVERLAP_MS_MAX = 100_000 * DAY_MS;

export const tokenName = z
  .string()
  .regex(TOKEN_NAME, "must be 1 to 64 letters, digits, dots, dashes or underscores");
export const tokenRole = z.enum(ROLES, { error: `must be one of ${ROLES.join(", ")}` });
export const tokenHash = z.string().regex(/^[0-9a-f]{64}$/, "must be 64 lowercase hex digits");
export const tokenCircuits = z
  .array(z.string().regex(CIRCUIT_PATTERN, "must be a circuit name, optionally with * as a wildcard"))
  .min(1)
  .max(PATTERNS_MAX)
  .readonly();

/**
 * A request to create or rotate a token. Unknown fields are rejected, because ignoring a misspelled one could
 * grant too much access.
 */
export const tokenRequest = z.strictObject({
  sha256: tokenHash.describe(
    "The SHA-256 of the secret's text. Generate the secret from 32 random bytes, for example as hex digits, and never send the secret itself to this route.",
  ),
  role: tokenRole.optional().describe("Required for a new token. A rotated token keeps its role by default."),
  circuits: tokenCircuits
    .optional()
    .describe(
      "Limits the token to these circuits. A rotated token keeps its limit by default, and `*` removes it.",
    ),
  overlap_ms: z
    .number()
    .int()
    .min(0)
    .max(OVERLAP_MS_MAX)
    .optional()
    .describe("Rotates the token. Its other secrets expire after this period."),
  expires: z.iso
    .datetime({ offset: true })
    .optional()
    .describe("When this secret expires. By default, it never does."),
  moved: z
    .boolean()
    .optional()
    .describe(
      "The hash belongs to an entry in `TROIKA_TOKENS`. The cluster stores it alongside any other secrets with this name.",
    ),
});
export type TokenRequest = z.input<typeof tokenRequest>;

const rights = {
  name: z.string(),
  role: z.enum(ROLES),
  circuits: z.array(z.string()).readonly().optional().describe("Absent if the token can use all circuits."),
};

const uncheckedHost = z.object({ host: z.string(), reason: z.string() }).meta({ id: "UncheckedHost" });
export type UncheckedHost = z.output<typeof uncheckedHost>;

const survivesOn = z
  .array(uncheckedHost)
  .readonly()
  .optional()
  .describe(
    "Hosts that could not be asked, and whose `TROIKA_TOKENS` may have another secret with this name. Unless the list is empty, repeat the request when they respond, and use a new secret if it is a rotation.",
  );

const notAsked = z
  .array(uncheckedHost)
  .readonly()
  .optional()
  .describe(
    "All hosts that could not be asked. If the name is known only as that of a stored token, a stopped host is listed here but not in `may_survive_on`.",
  );

export const tokenPut = z.object({
  ...rights,
  old_expires: z.string().optional().describe("After a rotation, when the older secrets expire."),
  may_survive_on: survivesOn,
  unchecked_hosts: notAsked,
  request_id: z.string(),
});
export type TokenPut = z.output<typeof tokenPut>;

export const tokenRevoked = z.object({
  name: z.string(),
  variable: z
    .boolean()
    .describe(
      "One of the secrets existed only in `TROIKA_TOKENS`. A host that is cut off from the quorum may accept it for stale reads until its replica receives the revocation.",
    ),
  may_survive_on: survivesOn,
  unchecked_hosts: notAsked,
  request_id: z.string(),
});
export type TokenRevoked = z.output<typeof tokenRevoked>;

const listedToken = z
  .object({
    ...rights,
    expires: z.string().optional(),
    source: z.enum(["cluster", "variable"]).describe("`variable`: the secret is only in `TROIKA_TOKENS`."),
    hosts: z
      .array(z.string())
      .readonly()
      .optional()
      .describe("For a secret in `TROIKA_TOKENS`: the hosts that accept it. Absent on Cloudflare."),
  })
  .meta({ id: "Token" });
export type ListedToken = z.output<typeof listedToken>;

export const tokensListed = z.object({
  items: z.array(listedToken),
  unchecked_hosts: z
    .array(uncheckedHost)
    .readonly()
    .optional()
    .describe("Hosts that could not be asked, so their `TROIKA_TOKENS` is missing from the list."),
  request_id: z.string(),
});
export type TokensListed = z.output<typeof tokensListed>;

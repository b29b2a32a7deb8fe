/**
 * Record types for the tokens that the cluster stores. The state machine sees only the hashes of their
 * secrets.
 */

/** One of a token's secrets. A token has several during a rotation. */
export interface TokenSecret {
  readonly name: string;
  /**
   * The SHA-256 of the secret. A hash from `TROIKA_TOKENS` is stored in its original format (see
   * `hashedText`).
   */
  readonly sha256: string;
  readonly role: "submitter" | "prover" | "viewer" | "backup" | "operator";
  /** The token is limited to the circuits that match one of these patterns. */
  readonly circuits?: readonly string[];
  readonly expires_at?: number;
}

export interface TokenRecord extends TokenSecret {
  readonly v: 1;
  /** Set once the secret has been revoked or has expired. This is irreversible. */
  readonly ended?: true;
  /**
   * Set if the secret may still be listed in `TROIKA_TOKENS`, in which case this record is never deleted.
   * `variable` means that the record was created only to revoke or rotate the secret, and `moved` means that
   * the secret was migrated into the table.
   */
  readonly origin?: "variable" | "moved";
  /** The index of the log entry that last changed this record. */
  readonly log_index: number;
}

/**
 * The secret that authorized a command. Routers may briefly accept a revoked secret, so the state machine
 * checks it again.
 */
export interface Credential {
  readonly sha256: string;
  /** Whether the router found the secret in the token table, rather than only in `TROIKA_TOKENS`. */
  readonly is_stored: boolean;
}

/** The roles that can be limited to circuits. */
export const LIMITED_ROLES: readonly TokenSecret["role"][] = ["submitter", "prover", "viewer"];

export function isValidAt(
  { ended, expires_at }: Pick<TokenRecord, "ended" | "expires_at">,
  time: number,
): boolean {
  return ended === undefined && (expires_at === undefined || expires_at > time);
}

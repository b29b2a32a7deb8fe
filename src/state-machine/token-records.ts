/** The tokens that the cluster stores. Only hashes of secrets are known here. */

/** One secret of a token. A name has several during a rotation. */
export interface TokenSecret {
  readonly name: string;
  /** SHA-256 of the secret. A hash from `TROIKA_TOKENS` keeps the form that it has there (`hashedText`). */
  readonly sha256: string;
  readonly role: "submitter" | "prover" | "viewer" | "backup" | "operator";
  /** The token is limited to the circuits that match one of these patterns. */
  readonly circuits?: readonly string[];
  readonly expires_at?: number;
}

export interface TokenRecord extends TokenSecret {
  readonly v: 1;
  /** The secret was revoked or has expired, which is final. */
  readonly ended?: true;
  /**
   * `TROIKA_TOKENS` may still have the secret, so the record is never deleted. `variable`: the record was made only to end or rotate
   * the secret. `moved`: the cluster has taken the secret over before.
   */
  readonly origin?: "variable" | "moved";
  /** The entry that has changed the record last. */
  readonly log_index: number;
}

/** The secret with which a command was sent. A router accepts a revoked one for some seconds, so the state machine checks it again. */
export interface Credential {
  readonly sha256: string;
  /** The router has found the secret in the cluster's table, and not in its variable alone. */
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

/**
 * Validates a request's bearer token. A secret can be in `TROIKA_TOKENS`, in the cluster's token table, or in
 * both, in which case the table wins. If `TROIKA_TOKENS` isn't set, tokens are disabled and the table is
 * ignored.
 *
 * A revocation takes effect everywhere within 40 s: the router's token cache is at most 30 s old when we
 * check it, a check is valid for 5 s, and a call takes less than 5 s. Longer calls are checked again when
 * they return.
 *
 * If the cache can't be confirmed, we still allow calls that don't need a quorum: indefinitely for a secret
 * that is only in `TROIKA_TOKENS`, and for an hour for one in the table. All other requests receive 503
 * instead of 401.
 */
import { type Problem, problem, type Result } from "../../api/problem.ts";
import type { Configuration } from "../../config/configuration.ts";
import { hashedText, hasNewerRights, secretOf, type TokenEntry } from "../../config/tokens.ts";
import { type Credential, isValidAt, type TokenSecret } from "../../state-machine/token-records.ts";
import { ClusterCache } from "../cluster-client/cluster-cache.ts";
import type { Guard } from "../cluster-client/cluster-client.ts";
import type { TokenRefresher } from "../cluster-client/token-refresh.ts";
import { equalDigests, sha256Hex } from "../util/digest.ts";
import { isRecent } from "../util/recent.ts";
import { callerOf, type Identity } from "./authorization.ts";
import { refusalWithoutTokens } from "./without-tokens.ts";

const CHECK_VALID_MS = 5_000;
const WITHOUT_QUORUM_MS = 3_600_000;

export function unauthorized(detail: string, challenge = ', error="invalid_token"'): Problem {
  return problem("unauthorized", detail, {
    headers: { "www-authenticate": `Bearer realm="troika"${challenge}` },
  });
}

export const UNCONFIRMED = problem(
  "no-leader",
  "the token cannot be checked, because the cluster has no quorum; nothing was changed. An operator token from TROIKA_TOKENS can still read the status and make stale reads",
  { retry_after_ms: 1_000 },
);
const NOT_VALID = unauthorized(
  "the token is not valid for this cluster; check that it is complete, and that it was created for this cluster",
);
const UNEXPANDED = unauthorized(
  "the token is not valid, and looks like an unexpanded variable; in a shell, use double quotes instead of single quotes",
);

type Lookup =
  | { readonly type: "valid"; readonly secret: TokenSecret; readonly is_stored: boolean }
  | { readonly type: "refused"; readonly problem: Problem }
  | { readonly type: "unknown" };

/**
 * The two hashes under which a secret may be listed: the plain one, and the one for entries with the newer
 * `circuits` or `backup` fields.
 */
type Hashes = readonly [plain: string, restricted: string];

/** The entries of `TROIKA_TOKENS`; undefined if there are none. */
export async function configuredTokens({
  currentTokens,
  tokens,
}: Configuration): Promise<readonly TokenEntry[] | undefined> {
  return currentTokens === undefined ? tokens : currentTokens();
}

const HEADER_HINT = "send the header Authorization: Bearer TOKEN";

/** Explains a malformed Authorization header without quoting it. */
function headerMistake(header: string): string {
  if (/^(Bearer)? *$/i.test(header))
    return "the token is empty; if it comes from an environment variable, check that the variable is set";
  if (!/^Bearer /i.test(header))
    return "the Authorization header must start with Bearer, followed by a space and the token";
  return "the token is not valid, because it is too long or contains spaces or non-ASCII characters";
}

async function hashesOf(request: Request): Promise<Result<Hashes>> {
  const header = request.headers.get("authorization");
  if (header === null) {
    const missing = unauthorized("this cluster requires a token, but none was sent", "");
    return { ok: false, problem: { ...missing, http_hint: HEADER_HINT } };
  }
  const [, token] = /^Bearer +([\x21-\x7e]{1,512}) *$/i.exec(header) ?? [];
  if (token === undefined) return { ok: false, problem: unauthorized(headerMistake(header)) };
  return {
    ok: true,
    value: [await sha256Hex(hashedText(token, false)), await sha256Hex(hashedText(token, true))],
  };
}

function verdictOf(secret: TokenSecret & { readonly ended?: true }, isStored: boolean): Lookup {
  const now = Date.now();
  if (isValidAt(secret, now)) return { type: "valid", secret, is_stored: isStored };
  const { name, expires_at = Number.POSITIVE_INFINITY } = secret;
  const detail =
    expires_at <= now
      ? `the token expired at ${new Date(expires_at).toISOString()}`
      : `the token ${name} was revoked`;
  return { type: "refused", problem: unauthorized(detail) };
}

function lookUpConfigured(hashes: Hashes, entries: readonly TokenEntry[]): Lookup {
  for (const [form, hash] of hashes.entries()) {
    // Compare every entry, so that timing doesn't reveal which one matched.
    const entry = entries.filter(({ sha256 }) => equalDigests(hash, sha256)).at(-1);
    if (entry === undefined) continue;
    if (hasNewerRights(entry) === (form === 1)) return verdictOf(secretOf(entry), false);
    // An older release's `troika token` strips the newer fields from all entries. Reject such a token, so
    // that this can't widen its permissions.
    const detail = `the circuits or backup field of the token ${entry.name} was added or removed after it was created; recreate it with \`troika token\``;
    return { type: "refused", problem: unauthorized(detail) };
  }
  return { type: "unknown" };
}

function lookUp(hashes: Hashes, entries: readonly TokenEntry[], configuration: Configuration): Lookup {
  const { records } = ClusterCache.of(configuration).tokens;
  const stored = hashes.flatMap((hash) => records.get(hash) ?? []).map((record) => verdictOf(record, true));
  return stored.find(({ type }) => type === "refused") ?? stored[0] ?? lookUpConfigured(hashes, entries);
}

/**
 * Checks a request's token against local state only, without contacting a replica. That state may be stale,
 * so use the result to choose limits, and never to grant access.
 */
export async function seemsAuthenticated(request: Request, configuration: Configuration): Promise<boolean> {
  const entries = await configuredTokens(configuration);
  if (entries === undefined) return refusalWithoutTokens(request, configuration) === undefined;
  const hashes = await hashesOf(request);
  return hashes.ok && lookUp(hashes.value, entries, configuration).type === "valid";
}

export interface Authenticated extends Guard {
  readonly identity: Identity;
}

export const WITHOUT_TOKEN: Authenticated = {
  identity: { token: "-" },
  caller: undefined,
  credential: undefined,
  checkNow: () => Promise.resolve(undefined),
  beforeCall: () => undefined,
  afterResponse: () => undefined,
};

type Valid = Extract<Lookup, { readonly type: "valid" }>;

/** Checks and rechecks one request's token. */
class TokenCheck {
  readonly #hashes: Hashes;
  readonly #configuration: Configuration;
  readonly #refresher: TokenRefresher;
  #passed = { at: Number.NEGATIVE_INFINITY, is_confirmed: false };

  constructor(hashes: Hashes, configuration: Configuration, questions: TokenRefresher) {
    this.#hashes = hashes;
    this.#configuration = configuration;
    this.#refresher = questions;
  }

  /**
   * Validates the token, refreshing the cache if necessary.
   * @param mayBeStale Returns whether a request with this token may proceed without a quorum.
   */
  async check(mayBeStale: (valid: Valid) => boolean): Promise<Result<Valid>> {
    const questions = this.#refresher;
    const entries = (await configuredTokens(this.#configuration)) ?? [];
    const find = (): Lookup => lookUp(this.#hashes, entries, this.#configuration);
    let found = find();
    if (found.type !== "unknown" && !questions.isConfirmed) {
      await questions.renew();
      found = find();
    }
    if (found.type === "unknown") {
      // Refresh the token cache, because the token may have been created a moment ago.
      const isCurrent = await questions.catchUp(() => find().type !== "unknown");
      found = find();
      if (found.type === "unknown" && !isCurrent) return { ok: false, problem: UNCONFIRMED };
    }
    const needsQuorum = found.type === "valid" && !(mayBeStale(found) && this.#worksWithoutQuorum(found));
    if (needsQuorum && !questions.isConfirmed) {
      const failure = await questions.askLeader();
      found = find();
      if (found.type !== "refused" && !questions.isConfirmed)
        return { ok: false, problem: failure ?? UNCONFIRMED };
    }
    if (found.type !== "valid")
      return { ok: false, problem: found.type === "refused" ? found.problem : NOT_VALID };
    this.#passed = { at: Date.now(), is_confirmed: questions.isConfirmed };
    return { ok: true, value: found };
  }

  beforeCall(stale: boolean): Promise<Problem | undefined> | undefined {
    if (isRecent(this.#passed.at, CHECK_VALID_MS) && (stale || this.#passed.is_confirmed)) return undefined;
    return this.checkNow(stale);
  }

  async checkNow(stale: boolean): Promise<Problem | undefined> {
    const checked = await this.check(() => stale);
    return checked.ok ? undefined : checked.problem;
  }

  afterResponse(
    replica: string,
    hasWaited: boolean,
    stale: boolean,
  ): Promise<Problem | undefined> | undefined {
    if (!this.#passed.is_confirmed && !this.#refresher.copy.isLoaded)
      return this.#checkAfterStaleRead(replica);
    return hasWaited ? this.beforeCall(stale) : undefined;
  }

  /**
   * Rechecks the token when a replica served a stale read before we could load any token table. The token may
   * be revoked in that replica's table, so we try to load the table now.
   *
   * We also proceed if the replica reports that it has no table. That happens when a cluster has stopped
   * itself because it is a duplicate, and operators must still be able to export its data.
   */
  async #checkAfterStaleRead(replica: string): Promise<Problem | undefined> {
    const { copy } = this.#refresher;
    const began = Date.now();
    const isSettled = (): boolean => copy.isLoaded || copy.hasNoTable(replica, began);
    await this.#refresher.catchUp(isSettled);
    return isSettled() ? this.checkNow(true) : UNCONFIRMED;
  }

  #worksWithoutQuorum({ is_stored }: Valid): boolean {
    return !is_stored || this.#refresher.copy.isConfirmedSince(Date.now() - WITHOUT_QUORUM_MS);
  }
}

/**
 * Authenticates a request, and returns a guard that can recheck its token later.
 * @param reads Whether the request is read-only.
 */
export async function authenticate(
  request: Request,
  configuration: Configuration,
  { questions, reads }: { readonly questions: TokenRefresher; readonly reads: boolean },
): Promise<Result<Authenticated>> {
  if ((await configuredTokens(configuration)) === undefined) {
    const detail = refusalWithoutTokens(request, configuration);
    return detail === undefined
      ? { ok: true, value: WITHOUT_TOKEN }
      : { ok: false, problem: problem("not-configured", detail) };
  }
  const hashes = await hashesOf(request);
  if (!hashes.ok) return hashes;
  const token = new TokenCheck(hashes.value, configuration, questions);
  // This first check may pass without a quorum, because every call that needs one checks the token again.
  const checked = await token.check(({ is_stored }) => reads || !is_stored);
  if (!checked.ok) {
    const isUnexpanded =
      checked.problem === NOT_VALID && /^Bearer +[$%]/i.test(request.headers.get("authorization") ?? "");
    return isUnexpanded ? { ok: false, problem: UNEXPANDED } : checked;
  }
  const { secret, is_stored } = checked.value;
  const identity = {
    token: secret.name,
    role: secret.role,
    ...(secret.circuits && { circuits: secret.circuits }),
  };
  const credential: Credential = { sha256: secret.sha256, is_stored };
  return {
    ok: true,
    value: {
      identity,
      caller: callerOf(identity, configuration),
      credential,
      expires_at: secret.expires_at,
      checkNow: (stale) => token.checkNow(stale),
      beforeCall: (stale) => token.beforeCall(stale),
      afterResponse: (replica, hasWaited, stale) => token.afterResponse(replica, hasWaited, stale),
    },
  };
}

/**
 * Closes a long-lived stream when its token expires or is revoked. We check on each chunk, which is often
 * enough because streams send a heartbeat every few seconds.
 */
export function whileAuthenticated(
  response: Response,
  { credential, checkNow }: Guard,
  stale: boolean,
): Response {
  if (credential === undefined || response.body === null) return response;
  const guard = new TransformStream<Uint8Array, Uint8Array>({
    async transform(chunk, stream) {
      if ((await checkNow(stale)) === undefined) stream.enqueue(chunk);
      else stream.terminate();
    },
  });
  return new Response(response.body.pipeThrough(guard), response);
}

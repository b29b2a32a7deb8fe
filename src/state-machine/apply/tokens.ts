/**
 * Creates, rotates, revokes and imports tokens. A secret that has expired or been revoked never becomes valid
 * again.
 */

import type { Command, PutToken, RevokeToken } from "../commands.ts";
import type { ExportedRecords } from "../export-format.ts";
import { type Outcome, type Refused, refused, tokenEnded } from "../outcomes.ts";
import type { State } from "../state/state.ts";
import { bytesOfToken } from "../state/token-registry.ts";
import {
  type Credential,
  isValidAt,
  LIMITED_ROLES,
  type TokenRecord,
  type TokenSecret,
} from "../token-records.ts";

/**
 * The token table's size limit, which fits about 10,000 secrets that have no circuit restrictions. Revoking a
 * secret works even if the table is full.
 */
export const TOKEN_BYTES_MAX = 2 * 1024 * 1024;

export function changesTokens(command: Command): boolean {
  if (command.type === "import-line") return command.item.type === "token";
  return command.type === "put-token" || command.type === "revoke-token";
}

/**
 * Rejects the command unless the caller's token is still a valid operator token. Otherwise, a revoked
 * operator could create a replacement before its router learned of the revocation.
 */
export function credentialRefusal(state: State, credential: Credential | undefined): Refused | undefined {
  if (credential === undefined) return undefined;
  const record = state.tokens.get(credential.sha256);
  const isOperator =
    record === undefined ? !credential.is_stored : isValidAt(record, state.now) && record.role === "operator";
  return isOperator ? undefined : tokenEnded();
}

/**
 * Returns the valid secrets for a token name. If a secret is in both the table and `TROIKA_TOKENS`, the table
 * takes precedence.
 */
function validSecrets(state: State, { name, variable }: PutToken | RevokeToken): readonly TokenRecord[] {
  const fromSetting = variable
    .filter(({ sha256 }) => state.tokens.get(sha256) === undefined)
    .map((secret): TokenRecord => ({ v: 1, ...secret, origin: "variable", log_index: state.index }));
  return [...fromSetting, ...state.tokens.all()].filter(
    (one) => one.name === name && isValidAt(one, state.now),
  );
}

function invalidate(state: State, { circuits: _, ...record }: TokenRecord): void {
  state.tokens.put({ ...record, ended: true, log_index: state.index });
}

function expireBy(state: State, record: TokenRecord, time: number): void {
  const expiresAt = Math.min(time, record.expires_at ?? time);
  if (expiresAt <= state.now) invalidate(state, { ...record, expires_at: expiresAt });
  else state.tokens.put({ ...record, expires_at: expiresAt, log_index: state.index });
}

/**
 * Frees space by deleting the oldest revoked or expired secrets. Requests that use a deleted secret are still
 * rejected, because it is now unknown. If this wouldn't free enough space, deletes nothing and returns false.
 */
function freeSpace({ tokens }: State, bytes: number): boolean {
  let excessBytes = tokens.bytes + bytes - TOKEN_BYTES_MAX;
  const deleted: string[] = [];
  for (const record of excessBytes > 0 ? tokens.all() : []) {
    if (excessBytes <= 0 || !record.ended || record.origin !== undefined) continue;
    deleted.push(record.sha256);
    excessBytes -= bytesOfToken(record);
  }
  if (excessBytes <= 0) for (const sha256 of deleted) tokens.delete(sha256);
  return excessBytes <= 0;
}

const expiryOf = ({ expires_at = Number.MAX_SAFE_INTEGER }: TokenSecret): number => expires_at;

function limitOf(circuits: readonly string[] | undefined): Pick<TokenSecret, "circuits"> {
  return circuits === undefined || circuits.includes("*") ? {} : { circuits };
}

function putOutcome(state: State, { name, sha256, role, circuits }: TokenRecord, rotates: boolean): Outcome {
  const others = rotates
    ? state.tokens.all().filter((one) => one.name === name && one.sha256 !== sha256)
    : [];
  const ends = others.flatMap(({ expires_at }) => expires_at ?? []);
  return {
    type: "token-put",
    role,
    ...limitOf(circuits),
    ...(ends.length > 0 && { old_expires_at: Math.max(...ends) }),
  };
}

function handleDuplicatePut(state: State, known: TokenRecord, command: PutToken): Outcome {
  const { name, role = known.role, circuits = known.circuits, overlap_ms } = command;
  if (!isValidAt(known, state.now))
    return refused(
      "token-conflict",
      `this secret of the token ${known.name} was revoked or has expired: generate a new one`,
    );
  if (known.name !== name || known.role !== role || `${known.circuits}` !== `${limitOf(circuits).circuits}`)
    return refused(
      "token-conflict",
      `this secret already belongs to the token ${known.name}, which has a different name or permissions`,
    );
  return putOutcome(state, known, overlap_ms !== undefined);
}

export function putToken(state: State, command: PutToken): Outcome {
  const { name, sha256, overlap_ms, expires_at, moved, variable, credential } = command;
  const refusal = credentialRefusal(state, credential);
  if (refusal !== undefined) return refusal;
  const known = state.tokens.get(sha256);
  if (known !== undefined) return handleDuplicatePut(state, known, command);
  if (expires_at !== undefined && expires_at <= state.now)
    return refused("invalid-request", "expires must be in the future");
  const isFromSetting = variable.some((one) => one.sha256 === sha256);
  // Migrate a secret only if it is still in `TROIKA_TOKENS`. The caller's secrets file may be outdated and
  // contain one that has since been removed.
  if (moved && !isFromSetting)
    return refused("token-conflict", `TROIKA_TOKENS has no token ${name} with this hash`);
  const old = validSecrets(state, command).filter((one) => one.sha256 !== sha256);
  const rotates = overlap_ms !== undefined;
  if (rotates && old.length === 0) return refused("token-unknown", `there is no token ${name}`);
  if (!rotates && !moved && old.length > 0)
    return refused(
      "token-conflict",
      `a token named ${name} already exists: choose another name, or rotate it`,
    );
  const newest = rotates ? old.toSorted((a, b) => expiryOf(a) - expiryOf(b)).at(-1) : undefined;
  const { role = newest?.role, circuits = newest?.circuits } = command;
  if (role === undefined) return refused("invalid-request", "a new token needs a role");
  const limit = limitOf(circuits);
  if (limit.circuits !== undefined && !LIMITED_ROLES.includes(role))
    return refused(
      "invalid-request",
      `a token with the ${role} role cannot be limited to circuits; omit the limit, or remove an existing one with the pattern *`,
    );
  const record: TokenRecord = {
    v: 1,
    name,
    sha256,
    role,
    ...limit,
    ...(expires_at !== undefined && { expires_at }),
    ...(isFromSetting && { origin: "moved" }),
    log_index: state.index,
  };
  if (!freeSpace(state, bytesOfToken(record)))
    return refused(
      "token-limit",
      `the token table has reached its limit of ${TOKEN_BYTES_MAX} bytes: revoke tokens that you no longer need`,
    );
  if (rotates) for (const secret of old) expireBy(state, secret, state.now + overlap_ms);
  state.tokens.put(record);
  return putOutcome(state, record, rotates);
}

export function revokeToken(state: State, command: RevokeToken): Outcome {
  const { name, credential } = command;
  const refusal = credentialRefusal(state, credential);
  if (refusal !== undefined) return refusal;
  const valid = validSecrets(state, command);
  // Forbidding self-revocation ensures that at least one operator remains.
  if (valid.some(({ sha256 }) => sha256 === credential?.sha256))
    return refused(
      "token-conflict",
      `the token ${name} cannot revoke itself: use another operator token, or rotate it`,
    );
  for (const secret of valid) invalidate(state, secret);
  // Build the response from the table, so that a retry gets the same result.
  const named = state.tokens.all().filter((one) => one.name === name);
  const last = named.at(-1);
  if (last === undefined) return refused("token-unknown", `there is no token ${name}`);
  return {
    type: "token-revoked",
    variable: named.some((one) => one.log_index === last.log_index && one.origin === "variable"),
  };
}

/**
 * Marks expired secrets as ended. Routers already reject them based on their own clocks, but this entry
 * closes their sockets and prevents a wrong clock from making them valid again.
 */
export function expireTokens(state: State): Outcome {
  for (const record of state.tokens.all())
    if (!record.ended && !isValidAt(record, state.now)) invalidate(state, record);
  return { type: "done" };
}

/**
 * Imports a token from an export. If the cluster already has the same secret, the earlier expiry applies, and
 * a secret that is revoked on either side stays revoked. Returns an error message if the table is full.
 */
export function restoreToken(state: State, record: ExportedRecords["token"]): string | undefined {
  const known = state.tokens.get(record.sha256);
  if (known === undefined) {
    // Allow twice the usual size, so that a full exported table fits alongside this cluster's own tokens.
    if (state.tokens.bytes > 2 * TOKEN_BYTES_MAX) return "the token table is full";
    state.tokens.put({ ...record, log_index: state.index });
  } else if (!known.ended && record.ended) invalidate(state, known);
  else if (!known.ended && record.expires_at !== undefined) expireBy(state, known, record.expires_at);
  return undefined;
}

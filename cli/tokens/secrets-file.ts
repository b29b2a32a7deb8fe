/** Reads and writes a deployment's JSON secrets file, which includes the token hashes. */

import { hash, randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { basename, dirname } from "node:path";
import { parse as parseEnv } from "dotenv";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import { flush } from "../../process/files/flush.ts";
import { readJson, readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";
import { describeWriteError } from "../../process/system-error.ts";
import {
  type Configuration,
  ConfigurationError,
  parseConfiguration,
} from "../../src/config/configuration.ts";
import {
  hashedText,
  hasNewerRights,
  MORE_TOKENS,
  type Role,
  storedRole,
  type TokenEntry,
} from "../../src/config/tokens.ts";
import { unknownSettingsError } from "../../src/config/unknown-settings.ts";
import { isObject } from "../../src/util/objects.ts";
import { criticalSettingError } from "../project/critical-settings.ts";
import { withDirectoryLock } from "../system/directory-lock.ts";

type Secrets = Readonly<Record<string, unknown>>;

const FIRST = "TROIKA_TOKENS";
/** Cloudflare allows 5 KB for a secret, and 128 secrets and variables for a Worker. */
const SECRET_BYTES_MAX = 5_120;
const TOKEN_SECRETS_MAX = 64;
const TOKEN_BYTES = 32;
const DOTENV_FILE = /^\.(?:dev\.vars|env)(?:\.|$)/;
const LOCK_MS = 60_000;

export const randomToken = (): string => randomBytes(TOKEN_BYTES).toString("base64url");

export function tokenEntry(
  name: string,
  role: Role,
  token: string,
  circuits?: readonly string[],
): TokenEntry {
  const rights = { ...storedRole(role), ...(circuits && { circuits }) };
  return { name, ...rights, sha256: hash("sha256", hashedText(token, hasNewerRights(rights))) };
}

/**
 * Parses the cluster's settings.
 * @param problem Creates the error to throw from a validation message.
 */
export function configurationOr(variables: Secrets, problem: (message: string) => Problem): Configuration {
  const mistake = criticalSettingError(variables);
  if (mistake !== undefined) throw problem(mistake);
  try {
    return parseConfiguration(variables);
  } catch (error) {
    throw error instanceof ConfigurationError ? problem(error.message) : error;
  }
}

/**
 * Parses settings that were read from `file`.
 * @throws {Problem} With the names of the file and the invalid setting.
 */
export function configurationIn(file: string, variables: Secrets): Configuration {
  return configurationOr(variables, (message) => new Problem(`In ${file}: ${message}`));
}

/** Throws if a file that only Troika reads contains a name that isn't a setting. */
export function requireKnownSettings(file: string, variables: Secrets): void {
  const error = unknownSettingsError(variables);
  if (error !== undefined) throw new Problem(`In ${file}: ${error}`);
}

function secretsIn(file: string): Secrets {
  const text = existsSync(file) ? readText(file).trim() : "";
  if (/^[\w-]{32,}$/.test(text))
    throw new Problem(
      `${file} appears to contain a single token. Specify the JSON file that contains ${FIRST}, such as variables.json or tokens.json.`,
    );
  const value: unknown = text === "" ? {} : readJson(file);
  if (isObject(value)) return value as Secrets;
  throw new Problem(`${file} is not a secrets file: it must contain a JSON object like {"${FIRST}": "…"}.`);
}

export function readTokens(file: string, secrets: Secrets = secretsIn(file)): readonly TokenEntry[] {
  const own = Object.entries(secrets).filter(([name]) => isTokenSetting(name));
  return configurationIn(file, Object.fromEntries(own)).tokens ?? [];
}

/**
 * Runs `change` under a lock. Concurrent updates could otherwise lose a new token or bring back a revoked
 * one.
 */
export async function withTokensLocked<Result>(file: string, change: () => Promise<Result>): Promise<Result> {
  // Wrangler would find no setting in the JSON that we write, and serve without tokens.
  if (DOTENV_FILE.test(basename(file)))
    throw new Problem(
      `${file} must contain NAME=VALUE lines, but --file writes JSON. Use --file tokens.json, and copy its ${FIRST} value to ${file}, as in ${FIRST}='[{"name":…}]'.`,
    );
  const busy = `Another command is still changing ${file}.`;
  return withDirectoryLock({ folder: dirname(file), name: "tokens", busy, wait_ms: LOCK_MS }, change);
}

const isTokenSetting = (name: string): boolean => name === FIRST || MORE_TOKENS.test(name);

/** Spreads the tokens over as many secrets as they need. */
function secretsOf(tokens: readonly TokenEntry[]): Readonly<Record<string, string>> {
  const parts: TokenEntry[][] = [];
  for (const token of tokens) {
    const last = parts.at(-1);
    if (last !== undefined && JSON.stringify([...last, token]).length <= SECRET_BYTES_MAX) last.push(token);
    else parts.push([token]);
  }
  if (parts.length > TOKEN_SECRETS_MAX)
    throw new Problem(
      `${tokens.length} tokens don't fit in ${TOKEN_SECRETS_MAX} secrets. Revoke unused tokens, or move them into the cluster with --move.`,
    );
  return Object.fromEntries(
    parts.map((part, at) => [at === 0 ? FIRST : `${FIRST}_${at + 1}`, JSON.stringify(part)]),
  );
}

/** Returns a copy of the settings with the tokens replaced. */
export function withTokens(
  variables: Readonly<Record<string, string>>,
  tokens: readonly TokenEntry[],
): Readonly<Record<string, string>> {
  return {
    ...Object.fromEntries(Object.entries(variables).filter(([name]) => !isTokenSetting(name))),
    ...secretsOf(tokens),
  };
}

/** Replaces the tokens in a secrets file, preserving its other secrets. */
export async function writeTokens(file: string, tokens: readonly TokenEntry[]): Promise<void> {
  const secrets = { ...secretsIn(file) };
  // Set unused secrets to an empty list instead of deleting them. An upload leaves omitted secrets unchanged,
  // so the revoked tokens in them would stay valid.
  for (const name of Object.keys(secrets)) if (MORE_TOKENS.test(name)) secrets[name] = "[]";
  Object.assign(secrets, secretsOf(tokens));
  try {
    await writeAtomically(new Map([[file, `${JSON.stringify(secrets, undefined, 2)}\n`]]), 0o600);
  } catch (error) {
    throw new Problem(`The tokens were not saved: ${describeWriteError(error, file)}.`);
  }
  // Sync the directory, so that a power failure can't bring back the old file. This is best effort, since not
  // every directory supports it.
  await flush(dirname(file)).catch(() => {});
}

/**
 * Reads and validates a secrets file. Like wrangler, accepts both JSON and `.env` format.
 * @throws {Problem} If Cloudflare or the cluster would reject the secrets.
 */
export function requireDeployable(file: string): Secrets {
  const text = readText(file);
  const secrets = text.trimStart().startsWith("{") ? secretsIn(file) : parseEnv(text);
  readTokens(file, secrets);
  for (const [name, value] of Object.entries(secrets)) {
    const bytes = Buffer.byteLength(String(value));
    if (bytes <= SECRET_BYTES_MAX) continue;
    const advice = name.startsWith(FIRST)
      ? ". `troika token` splits the tokens across several secrets whenever it changes the file"
      : "";
    throw new Problem(
      `In ${file}, ${name} is ${bytes} bytes long, but Cloudflare allows only ${SECRET_BYTES_MAX}${advice}.`,
    );
  }
  return secrets;
}

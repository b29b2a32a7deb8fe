/** The tokens that a server itself uses: one for root's commands, and one for the backup job. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { writePrivate } from "../../process/files/write-private.ts";
import { Problem } from "../../process/problem.ts";
import { hasCode } from "../../src/client/errors.ts";
import { createClient } from "../../src/client/index.ts";
import { endsWithHost } from "../../src/config/installer-tokens.ts";
import type { Role } from "../../src/config/tokens.ts";
import { localUrl } from "../host-settings/public-names.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { warn } from "../terminal/output.ts";
import { readCredentials, trustCa } from "../tokens/credentials.ts";
import {
  randomToken,
  readTokens,
  tokenEntry,
  withTokensLocked,
  writeTokens,
} from "../tokens/secrets-file.ts";
import { type HostFiles, textsIn } from "./host-files.ts";

/**
 * Returns the name of a host-specific token. In a multi-host cluster, each host has its own tokens, which
 * stop working when it is replaced. The suffix distinguishes them in logs and listings.
 */
export const tokenName = (stem: string, replica: string): string => `${stem}-${replica}`;

const TOKEN_CHECK_MS = 30_000;
const RETRY_MS = 250;

/**
 * Waits until the running host accepts the token in `directory`.
 * @param create Called to replace a rejected token. The cluster may have revoked it even though the host's
 *   settings still list it.
 */
export async function confirmToken(directory: string, create: () => Promise<void>): Promise<void> {
  trustCa(readCredentials(directory));
  let isReplaced = false;
  for (const deadline = performance.now() + TOKEN_CHECK_MS; ; await sleep(RETRY_MS)) {
    const { url, token } = readCredentials(directory);
    try {
      await createClient({ url, token, retry_for_ms: 0 }).session();
      return;
    } catch (error) {
      // This isn't a failure, because a host created by `hosts init` is installed before the operator adds it
      // to the cluster.
      if (hasCode(error, "not-founded", "storage-lost", "removed"))
        return warn(`the token in ${directory} can't be tested until this host is part of a cluster`);
      if (hasCode(error, "unauthorized") && !isReplaced) {
        rmSync(join(directory, "token"));
        await create();
        isReplaced = true;
      } else if (performance.now() > deadline)
        throw new Problem(
          `The host is running, but the token in ${directory} doesn't work: ${(error as Error).message}. Check \`journalctl -u troika\`, and rerun the installer.`,
        );
    }
  }
}

/**
 * Creates a token and adds it to `file`, unless `file` already lists the token saved in `directory` without
 * an expiry. Other tokens are left unchanged.
 */
export async function ensureToken(file: string, directory: string, stem: string, role: Role): Promise<void> {
  const { sha256 } = tokenEntry(stem, role, textsIn(directory, ["token"]).token?.trim() ?? "");
  async function add(): Promise<string | undefined> {
    const entries = readTokens(file);
    if (entries.some((entry) => entry.sha256 === sha256 && entry.expires === undefined)) return undefined;
    let name = stem;
    for (let nth = 2; entries.some((entry) => entry.name === name); nth++) name = `${stem}-${nth}`;
    const created = randomToken();
    await writeTokens(file, [...entries, tokenEntry(name, role, created)]);
    return created;
  }
  const token = await withTokensLocked(file, () => asOwnerOf(file, add));
  // The hash is saved before the secret. A crash in between leaves an unused entry, and the next run creates
  // another token.
  if (token !== undefined) await writePrivate(directory, { token });
}

/**
 * Removes other hosts' tokens from a settings file that was copied from one of them. They would otherwise
 * keep working after that host is replaced.
 */
export function dropOtherHostsTokens(file: string, replica: string): Promise<void> {
  async function drop(): Promise<void> {
    const entries = readTokens(file);
    const kept = entries.filter(({ name }) => !endsWithHost(name) || `${name}-`.includes(`-${replica}-`));
    if (kept.length < entries.length) await writeTokens(file, kept);
  }
  return withTokensLocked(file, () => asOwnerOf(file, drop));
}

/**
 * Adds the host's local URL and CA to the credentials in `directory`. We avoid public names, because a host's
 * own token works only on that host.
 */
export function writeAddress(directory: string, host: HostFiles): Promise<void> {
  const url = localUrl(host.settings);
  const authority = host.tls["ca.pem"];
  return writePrivate(directory, { url, ...(authority !== undefined && { "ca.pem": authority }) });
}

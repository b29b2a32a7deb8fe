/** The tokens that a server itself uses: one for root's commands, and one for the backup job. */

import { writePrivate } from "../../process/files/private-folder.ts";
import type { Role } from "../../src/config/tokens.ts";
import { clientUrls, localUrl } from "../host-settings/public-names.ts";
import { asOwnerOf } from "../system/ownership.ts";
import {
  randomToken,
  readTokens,
  tokenEntry,
  withTokensLocked,
  writeTokens,
} from "../tokens/secrets-file.ts";
import { type HostFiles, publicCertificate, textsIn } from "./host-files.ts";

/** Adds a new token to `file`, unless the one in `folder` is valid there. No other token changes. Returns whether it has added one. */
export async function ensureToken(file: string, folder: string, stem: string, role: Role): Promise<boolean> {
  const { sha256 } = tokenEntry(stem, role, textsIn(folder, ["token"]).token?.trim() ?? "");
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
  if (token !== undefined) await writePrivate(folder, { token });
  return token !== undefined;
}

/** Completes the credentials in `folder`. An operator's own certificate covers only the public name. */
export function writeAddress(folder: string, host: HostFiles): Promise<void> {
  const url =
    publicCertificate(host) === undefined ? localUrl(host.settings) : clientUrls(host.settings).join(",");
  const authority = host.tls["ca.pem"];
  return writePrivate(folder, { url, ...(authority !== undefined && { "ca.pem": authority }) });
}

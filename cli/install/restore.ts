/**
 * Helpers for `hosts install --restore`: safety checks that protect the old cluster, and the import itself.
 */

import { bareHost } from "../../process/addresses.ts";
import { Problem } from "../../process/problem.ts";
import { endsWithHost } from "../../src/config/installer-tokens.ts";
import { unknownSettings } from "../../src/config/unknown-settings.ts";
import { localUrl } from "../host-settings/public-names.ts";
import { isLeftEmpty } from "../project/critical-settings.ts";
import { findOldHosts, type OldCluster } from "../server/old-hosts.ts";
import { portState } from "../system/ports.ts";
import { identityAt, probe } from "../system/probe.ts";
import { credentialVariables } from "../tokens/credentials.ts";
import { readTokens, withTokens } from "../tokens/secrets-file.ts";
import type { HostFiles, Texts } from "./host-files.ts";
import { runTroika } from "./machine.ts";
import type { InstallOptions } from "./options.ts";
import type { ServerBackup } from "./server-backup.ts";

const BAD_GATEWAY = 502;

async function isOtherServerAt(url: string, own: HostFiles | undefined): Promise<boolean> {
  const response = await probe(`${url}/livez`).catch(() => undefined);
  if (response === undefined || response.status >= BAD_GATEWAY || response.shows(own?.tls["host.pem"]))
    return false;
  if (own === undefined) return true;
  // Compare cluster identities too, since the certificate may belong to a proxy or be a public one that both
  // servers use.
  const [here, there] = await Promise.all([localUrl(own.settings), url].map(identityAt));
  return here?.founding_id === undefined || here.founding_id !== there?.founding_id;
}

/**
 * Throws if the old server still responds. Two clusters that share a bucket or backup directory would delete
 * each other's files.
 * @param own This server, which the old name may already point to.
 */
export async function requireOldServerGone(old: OldCluster, shared: string, own?: HostFiles): Promise<void> {
  // Any other server at the clients' addresses counts. The machines' other addresses may have been reassigned,
  // so a server there counts only if it identifies itself as the old one.
  const at = (await Promise.all(old.urls.map((url) => isOtherServerAt(url, own)))).indexOf(true);
  const serving = old.urls[at] ?? (await findOldHosts(old, own && localUrl(own.settings)))[0];
  if (serving !== undefined)
    throw new Problem(
      `The old server still responds at ${serving}, so this one cannot take over its ${shared}. To test a backup, use --restore with --rehearsal instead. If only one of three hosts is lost, replace that host: see docs/hosts.md#replace-a-host. To replace the whole cluster, first shut down its hosts permanently.`,
    );
}

/**
 * Returns a key for comparing buckets. We sort the URL's components, because the bucket name can be in either
 * the hostname or the path.
 */
export function bucketOf({ S3_URL = "" }: Texts): string | undefined {
  const url = URL.parse(S3_URL);
  return url === null ? undefined : `${url.host}${url.pathname}`.split(/[./]/).filter(Boolean).sort().join();
}

/**
 * Returns the old server's settings, overridden by `--variables`. Host-specific tokens, unknown names and
 * empty critical settings are always dropped. The bucket settings are dropped unless `reuseBucket` is set.
 */
export function restoredVariables(old: Texts, given: Texts, reuseBucket: boolean): Texts {
  if (reuseBucket && !old.S3_URL)
    throw new Problem("The old server had no bucket, so leave out --reuse-bucket.");
  if (!reuseBucket && old.S3_URL && bucketOf(given) === bucketOf(old))
    throw new Problem(
      "--variables specifies the bucket of the old server. Use another bucket, or add --reuse-bucket if that server is permanently gone.",
    );
  const unknown = unknownSettings(old).map(({ name }) => name);
  const isDropped = (name: string) =>
    unknown.includes(name) ||
    isLeftEmpty(name, old[name]) ||
    (name.startsWith("S3_") && !reuseBucket) ||
    (name.startsWith("TROIKA_TOKENS") && "TROIKA_TOKENS" in given);
  const kept = Object.fromEntries(Object.entries(old).filter(([name]) => !isDropped(name)));
  const tokens = readTokens("the backup", kept).filter(({ name }) => !endsWithHost(name));
  return { ...withTokens(kept, tokens), ...given };
}

/**
 * Returns the public names for a restored server. Drops the old hosts' individual addresses, except for this
 * machine's. The other hosts get theirs when they are invited.
 */
export async function restoredNames({ urls, public_names }: ServerBackup): Promise<readonly string[]> {
  const all = urls.map((url) => bareHost(new URL(url)));
  if (public_names === undefined) return all;
  const isHere = async (name: string) => (await portState(0, name).catch(() => undefined)) === "free";
  const kept = await Promise.all(all.map(async (name) => public_names.includes(name) || isHere(name)));
  return kept.includes(true) ? all.filter((_, at) => kept[at]) : all;
}

export async function importBackup(
  directory: string,
  credentials: string,
  { acceptLoss, reuseBucket }: Pick<InstallOptions, "acceptLoss" | "reuseBucket">,
  failure: string,
): Promise<void> {
  const args = [
    "import",
    directory,
    // The installer has compared the settings with those in the old server's own file.
    "--accept-settings",
    ...(acceptLoss ? ["--accept-loss"] : []),
    ...(reuseBucket ? ["--reuse-bucket"] : []),
  ];
  if (!(await runTroika(args, credentialVariables(credentials))))
    throw new Problem(`${failure} Fix the problem and rerun the command.`);
}

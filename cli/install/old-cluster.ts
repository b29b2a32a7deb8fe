/** Looks up the cluster that a restore replaced, in root's record of the installation. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { writePrivate } from "../../process/files/write-private.ts";
import { localUrl } from "../host-settings/public-names.ts";
import { type HostSettings, readSettings } from "../host-settings/settings.ts";
import { jsonText, readRecord } from "../hosts/record.ts";
import { findOldHosts, OLD_CLUSTER_FILE, type OldCluster } from "../server/old-hosts.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { installationOf, type Paths } from "../system/paths.ts";

/** Returns the cluster that this one replaced in a restore, if any. Rehearsals don't replace anything. */
export function oldClusterIn(hosts: string): OldCluster | undefined {
  const { old_cluster, restore, rehearsal } = readRecord(hosts) ?? {};
  if (rehearsal !== undefined) return undefined;
  // Releases up to 0.8.0 recorded only the addresses.
  return old_cluster ?? (restore && { urls: restore.old_urls });
}

/**
 * Returns the addresses at which the old cluster is still serving.
 * @param tokenFile The command's token file. We check only if it is root's token on an installed host, since
 *   otherwise the command may target a different cluster.
 * @param settings The host's settings, if the caller has read them. Reading them drops root's privileges, so
 *   nothing else may be running then.
 */
export async function servingOldHosts(
  tokenFile: string | undefined,
  settings?: HostSettings,
): Promise<readonly string[]> {
  const paths = installationOf(tokenFile);
  const old = paths && oldClusterIn(paths.hosts);
  if (paths === undefined || old === undefined) return [];
  return findOldHosts(
    old,
    localUrl(settings ?? (await asOwnerOf(paths.host, () => readSettings(paths.host)))),
  );
}

/** Tells the service which old hosts to watch for, since it can't read root's record. */
export function shareOldCluster({ host, hosts }: Paths): Promise<void> {
  const old = oldClusterIn(hosts);
  return asOwnerOf(host, () =>
    old === undefined
      ? rmSync(join(host, OLD_CLUSTER_FILE), { force: true })
      : writePrivate(host, { [OLD_CLUSTER_FILE]: jsonText(old) }),
  );
}

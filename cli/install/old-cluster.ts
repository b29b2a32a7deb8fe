/**
 * Finds running hosts of the cluster that a restore replaced. Two of them can form a quorum again, and accept
 * tasks that will never be proved.
 *
 * We identify them by the `founding_id` in `/health`, which needs no token. Certificates wouldn't work,
 * because both clusters use the same CA.
 */
import { Problem } from "../../process/problem.ts";
import { localUrl } from "../host-settings/public-names.ts";
import { readSettings } from "../host-settings/settings.ts";
import { type OldCluster, readRecord } from "../hosts/record.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { installationOf } from "../system/paths.ts";
import { identityAt } from "./probe.ts";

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
 */
export async function servingOldHosts(tokenFile: string | undefined): Promise<readonly string[]> {
  const paths = installationOf(tokenFile);
  const old = paths && oldClusterIn(paths.hosts);
  if (paths === undefined || old === undefined) return [];
  // Identify this host through its local URL, because the command's addresses may be public names that still
  // point to the old cluster.
  const here = localUrl(await asOwnerOf(paths.host, () => readSettings(paths.host)));
  const [own, ...others] = await Promise.all([here, ...old.urls].map(identityAt));
  return old.urls.filter((_, at) => {
    const other = others[at];
    if (other === undefined || (own !== undefined && other.founding_id === own.founding_id)) return false;
    if (old.founding_id !== undefined) return (other.founding_id ?? old.founding_id) === old.founding_id;
    if (own !== undefined) return true;
    throw new Problem(
      `This host is not responding, so it is unknown whether ${old.urls[at]} belongs to the cluster that the restore replaced. Check \`systemctl status troika\`.`,
    );
  });
}

/**
 * Decides where the nightly backup goes. Two clusters must never share a backup directory, because each would
 * delete the other's files.
 */
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { backupWith } from "../backup/generations.ts";
import { requireOwnEntries } from "../backup/ownership.ts";
import { clientUrls } from "../host-settings/public-names.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import { type BackupDestination, requireNoOtherJob, resolveBackupDestination } from "./backup-job.ts";
import type { Found } from "./inspect.ts";
import type { Restore } from "./plan-restore.ts";
import type { Source } from "./plan-source.ts";
import { requireOldServerGone } from "./restore.ts";
import { exportIn } from "./server-backup.ts";

async function planNewDestination(
  root: string,
  found: Found,
  source: Source,
  given: string,
  restore: Restore | undefined,
): Promise<BackupDestination> {
  const { record } = found;
  const own = found.type === "empty" ? undefined : found.host;
  const { folder, mount } = resolveBackupDestination(root, given);
  const restored = restore?.record ?? record?.restore;
  const cluster =
    source.type === "invited"
      ? { ...source.invitation, public: `https://localhost:${source.invitation.public_port}` }
      : own?.settings;
  requireNoOtherJob(root, [...(cluster ? clientUrls(cluster) : []), ...(restored?.old_urls ?? [])]);
  const last = await exportIn(folder);
  await requireOwnEntries(folder);
  if (last === undefined || last.cluster_id === cluster?.cluster_id) return { folder, mount };
  // The directory belongs to another cluster. Only a server that was restored from it may take it over.
  if (restored === undefined || (await backupWith(folder, restored.export_id)) === undefined)
    throw new Problem(
      `${folder} contains a backup of another cluster. Choose another directory${source.type === "new" && restore === undefined ? ", or restore that cluster with --restore" : `, such as ${join(folder, cluster?.cluster_id ?? "new")}`}.`,
    );
  const old = (restore ?? record)?.old_cluster ?? { urls: restored.old_urls };
  await requireOldServerGone(old, "backup directory", own);
  return { folder, mount };
}

/**
 * Rejects a backup job on a host without tokens. Creating the job's token would turn on authentication and
 * lock out existing clients.
 */
function requireTokens(found: Found, source: Source): void {
  if (source.type !== "given") return;
  const { variables } = (found.type === "empty" ? source : found).host;
  if (configurationIn(found.paths.variables, variables).tokens === undefined)
    throw new Problem(
      "This host has no tokens, so creating one for the backup job would lock out its clients. Create tokens for them first.",
    );
}

/**
 * Returns the backup destination, or undefined if the host has no backup job and none was requested.
 * @param given The `--backup-to` directory. If omitted, an existing job keeps its directory.
 */
export async function planBackup(
  root: string,
  found: Found,
  source: Source,
  given: string | undefined,
  restore: Restore | undefined,
): Promise<BackupDestination | undefined> {
  const backup =
    given === undefined
      ? found.record?.backup
      : await planNewDestination(root, found, source, given, restore);
  if (backup !== undefined) requireTokens(found, source);
  return backup;
}

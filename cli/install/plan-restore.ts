/** Decides which backup `hosts install` imports. */
import { join, resolve } from "node:path";
import { Problem } from "../../process/problem.ts";
import { EXPORT } from "../backup/export-file.ts";
import { backupWith } from "../backup/generations.ts";
import { readFoundingFile } from "../backup/last-backup.ts";
import { checkFiles, requireIntact, withExport } from "../backup/opened-backup.ts";
import type { InstallRecord } from "../hosts/record.ts";
import type { OldCluster } from "../server/old-hosts.ts";
import type { Paths } from "../system/paths.ts";
import { textsIn } from "./host-files.ts";
import type { Found, Installed, RestoreRecord } from "./inspect.ts";
import { realPath } from "./mounts.ts";
import type { InstallOptions } from "./options.ts";
import { requireOldServerGone } from "./restore.ts";
import { exportIn, readServerBackup, type ServerBackup } from "./server-backup.ts";

export interface Restore {
  readonly record: RestoreRecord;
  readonly server: ServerBackup;
  readonly old_cluster: OldCluster;
  readonly rehearsal?: InstallRecord["rehearsal"];
}

/**
 * Reads the metadata of the backup to restore.
 * @param begun The ID of an export that we have started importing. A later backup may have moved it to
 *   `generations/`.
 */
async function readRestore(given: string, begun?: string): Promise<Restore> {
  const named = realPath(resolve(given));
  const directory = (begun && (await backupWith(named, begun))) || named;
  const server = readServerBackup(directory);
  const { export_id = "" } = (await exportIn(directory)) ?? {};
  const recorded = await readFoundingFile(directory);
  const oldCluster = {
    urls: server.urls,
    machine_urls: server.machine_urls,
    founding_id: recorded?.export_id === export_id ? recorded.founding_id : server.founding_id,
  };
  return {
    record: { folder: directory, export_id, old_urls: server.urls, is_imported: false },
    server,
    old_cluster: oldCluster,
  };
}

/** Rejects a restore over an existing host, unless the host was restored from this same backup. */
function requireOwnBackup(found: Installed, { record }: Restore): void {
  if (found.type !== "installed" && found.restore.export_id === record.export_id) return;
  throw new Problem(
    `This machine already has a server, and a restore never replaces existing data. To restore ${record.folder} here, stop troika.service, and move ${found.paths.host} and ${found.paths.hosts} out of the way. To upgrade the server, leave out --restore.`,
  );
}

async function requireImportable(
  paths: Paths,
  { server, old_cluster }: Restore,
  usesOldBucket: boolean,
): Promise<void> {
  const [key, saved] = [textsIn(paths.authority, ["ca.key"])["ca.key"], server.authority["ca.key"]];
  const isDifferentCa = key !== undefined && saved !== undefined && key !== saved;
  if (isDifferentCa)
    throw new Problem(
      `${paths.authority} contains a different CA from the backup's. Move ${paths.hosts} out of the way, and rerun the command.`,
    );
  if (server.variables.S3_URL && usesOldBucket) await requireOldServerGone(old_cluster, "bucket");
}

/** Returns the restore to start or resume, or undefined if there is nothing to import. */
export async function planRestore(found: Found, options: InstallOptions): Promise<Restore | undefined> {
  const { restore: given, reuseBucket = false } = options;
  switch (found.type) {
    case "empty": {
      const begun = found.record?.restore;
      const directory = given ?? (begun?.is_imported === false ? begun.folder : undefined);
      if (directory === undefined) return undefined;
      const restore = await readRestore(directory);
      await requireImportable(found.paths, restore, reuseBucket);
      return restore;
    }
    case "installed":
      if (given !== undefined) requireOwnBackup(found, await readRestore(given));
      return undefined;
    case "restoring": {
      const restore = await readRestore(given ?? found.restore.folder, found.restore.export_id);
      requireOwnBackup(found, restore);
      const hasOldBucket = found.host.variables.S3_URL === restore.server.variables.S3_URL;
      await requireImportable(found.paths, restore, reuseBucket || hasOldBucket);
      return restore;
    }
    case "restored":
      return undefined;
  }
}

/**
 * When `--restore` is rerun on a restored server, returns the backup to import missing files from. Returns
 * undefined if the server's own backups have since replaced it.
 */
export async function planRefill(
  found: Found,
  { restore: given }: InstallOptions,
): Promise<string | undefined> {
  if (found.type !== "restored" || given === undefined) return undefined;
  const restore = await readRestore(given, found.restore.export_id);
  const isReplaced = (await exportIn(restore.record.folder))?.cluster_id === found.host.settings.cluster_id;
  if (isReplaced && restore.record.folder === found.restore.folder) return undefined;
  requireOwnBackup(found, restore);
  return restore.record.folder;
}

/** Verifies the backup up front. The import does so too, but only after the server has been created. */
export function requireIntactBackup(directory: string, { acceptLoss }: InstallOptions): Promise<void> {
  return withExport(join(directory, EXPORT), async (backup) => {
    if (!acceptLoss) requireIntact(directory, backup, await checkFiles(directory, backup));
  });
}

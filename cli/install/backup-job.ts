/** The nightly backup of an installed server. It runs as root, so that no service can read or change the backup, which has the authority's key. */

import { existsSync, mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { readJson } from "../../process/files/read-json.ts";
import { BACKUP_STATUS_FILE } from "../../src/config/backup-status.ts";
import { EXPORT } from "../backup/export-file.ts";
import { type InstallRecord, readRecord, updateRecord } from "../hosts/record.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { pathsIn } from "../system/paths.ts";
import { NEVER_GIVE_UP } from "../system/units.ts";
import { credentialVariables } from "../tokens/credentials.ts";
import type { Machine } from "./machine.ts";
import { exportIn, RESTORED_FILE, reportBackup } from "./server-backup.ts";
import { failureOf, shippedUnit, troikaCommand, unitWord, writeUnit } from "./systemd.ts";

export type BackupPlace = NonNullable<InstallRecord["backup"]>;

export const BACKUP_UNIT = "troika-backup.service";
const TIMER = "troika-backup.timer";

function backupUnit(machine: Machine, { folder, mount }: BackupPlace): string {
  const variables = Object.entries(credentialVariables(pathsIn(machine.root).job));
  return `[Unit]
Description=Backup of Troika
After=troika.service local-fs.target remote-fs.target
${NEVER_GIVE_UP}
# No command of the service can check this, because ReadWritePaths makes the folder a mount point for them.
AssertPathIsMountPoint=${mount.replaceAll("%", "%%")}

[Service]
Type=oneshot
Environment=${variables.map(([name, value]) => unitWord(`${name}=${value}`)).join(" ")}
ExecStart=${troikaCommand(machine, "backup", folder)}
# Adds the server's settings, and reports the backup to the host. After a rollback to a release without this command, the data is still saved.
ExecStartPost=-+${troikaCommand(machine, "hosts", "complete-backup")}
Restart=on-failure
RestartSec=15min
SyslogIdentifier=troika-backup
UMask=0077
CapabilityBoundingSet=CAP_DAC_OVERRIDE
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
ReadWritePaths=${unitWord(`-${folder}`)}
PrivateDevices=yes
PrivateTmp=yes
`;
}

export async function installBackupJob(machine: Machine, backup: BackupPlace): Promise<void> {
  const paths = pathsIn(machine.root);
  if (!existsSync(join(paths.host, BACKUP_STATUS_FILE))) await reportBackup(paths, 0);
  await updateRecord(paths.hosts, { backup });
  await writeUnit(machine, BACKUP_UNIT, backupUnit(machine, backup));
  await writeUnit(machine, TIMER, shippedUnit(`backup/${TIMER}`));
  await machine.run("systemctl", "enable", "--now", TIMER);
}

/** Runs the job. If the folder has the backup from which this server was restored, that one stays until the new one is complete. */
export async function backUpNow(machine: Machine, { folder }: BackupPlace): Promise<void> {
  const paths = pathsIn(machine.root);
  const [current, restored] = [join(folder, EXPORT), join(folder, RESTORED_FILE)];
  const completedAt = () =>
    asOwnerOf(paths.host, () => readJson(join(paths.host, BACKUP_STATUS_FILE)).completed_ms);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  if (
    existsSync(current) &&
    (await exportIn(folder))?.export_id === readRecord(paths.hosts)?.restore?.export_id
  )
    renameSync(current, restored);
  const before = await completedAt();
  // With `start`, systemd would wait for the next attempt of a job that has failed. The report below shows whether the job has succeeded.
  await machine.run("systemctl", "restart", BACKUP_UNIT).catch(() => {});
  if ((await completedAt()) !== before) return;
  if (!existsSync(current) && existsSync(restored)) renameSync(restored, current);
  throw await failureOf(machine, BACKUP_UNIT, "The server runs, but its backup has failed.");
}

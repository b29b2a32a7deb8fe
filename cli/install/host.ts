/**
 * `hosts install` runs as root. It first makes a plan (plan.ts), which changes nothing, and then performs the plan's steps under a lock.
 *
 * The layout on disk (cli/system/paths.ts):
 *
 *   /etc/troika/hosts/       root's directory, in the format of `hosts init`
 *     authority/             the CA, and cluster.key, from which the keys between hosts are derived
 *     coordinator-N/         the master copy of a host's settings and certificate
 *     installation.json      the record: what the installer remembers between runs (cli/hosts/record.ts)
 *   /etc/troika/admin/       the credentials of root's commands
 *   /etc/troika/backup/      the credentials of the backup job
 *   /var/lib/troika/         the host's directory, owned by the service: host.json, variables.json, tls/ and the data
 *
 * The machine is in one of four states (inspect.ts). The state and the flags select a case, and each case has a function below:
 *
 *   empty       no host.json                install, restore (--restore) or join (an invitation)
 *   installed   a host                      upgrade or join
 *   restoring   a host, import incomplete   restore
 *   restored    a host, import complete     upgrade, join or refill (the same --restore again)
 *
 * A join stays pending in the record until it has succeeded, and any run on that host continues it. In addition to its case, a run can
 * move an installed host's files to a bucket, and can install the backup job.
 *
 * Invariants:
 *
 * - Every step can be rerun. After an interruption or a power loss, the same command completes the installation.
 * - A directory that contains host.json is a complete host. Its data is never replaced, and no cluster is created over it.
 * - Root doesn't trust the host's directory, because the service can write to it. Root accesses its files with the owner's rights,
 *   and takes no path or unit text from them. The service can't read the CA's key or cluster.key.
 * - An installed host has a single copy of its tokens, in its variables.json.
 * - A restored host is out of its clients' reach until the import is complete.
 * - A rehearsal never writes to production's bucket or backups, and doesn't take its names.
 * - Settings, certificates and new bucket credentials are validated before a restart, and the host's own tokens are tested after it.
 * - An invited host never bootstraps a cluster.
 * - Without --force, no host is restarted if that would cost a working cluster its quorum because another voter is unhealthy.
 *   A cluster of one or two voters always pauses for a restart.
 */

import { type PendingJoin, updateRecord } from "../hosts/record.ts";
import { pathsIn } from "../system/paths.ts";
import { print, warn } from "../terminal/output.ts";
import { BACKUP_UNIT, backUpNow, hasClusterJob, installBackupJob } from "./backup-job.ts";
import { moveToBucket } from "./bucket.ts";
import {
  confirmTokens,
  type Installation,
  importStep,
  prepareSteps,
  startStep,
  syncDisks,
} from "./host-steps.ts";
import { removeInvitation } from "./invitation.ts";
import { type Joined, joinCluster } from "./join.ts";
import { type Machine, perform, type Step, withCleanup } from "./machine.ts";
import { printNextSteps } from "./next-steps.ts";
import type { InstallOptions } from "./options.ts";
import { type Case, planInstallation } from "./plan.ts";
import type { Restore } from "./plan-restore.ts";
import { importBackup } from "./restore.ts";
import { isHandWritten } from "./systemd.ts";

type OnJoined = (joined: Joined) => void;

function installSteps(installation: Installation): readonly Step[] {
  return [...prepareSteps(installation), startStep(installation)];
}

/**
 * Returns the step that moves files to a bucket, if needed. It leaves the host stopped, so it must come right
 * before the start step.
 */
function moveFilesSteps({ machine, plan: { bucket } }: Installation): readonly Step[] {
  if (bucket === undefined) return [];
  return [["Stop the server and move its files to the bucket", () => moveToBucket(machine, bucket)]];
}

function upgradeSteps(installation: Installation): readonly Step[] {
  return [...prepareSteps(installation), ...moveFilesSteps(installation), startStep(installation)];
}

/**
 * Returns the steps for a restore. The host starts twice: on a private port for the import, and then at its
 * public address.
 */
function restoreSteps(installation: Installation, restore: Restore): readonly Step[] {
  const { record, old_cluster, rehearsal, server } = restore;
  return [
    ...prepareSteps(installation, { restore: record, old_cluster, rehearsal }, server.authority),
    importStep(installation, restore),
    ...moveFilesSteps(installation),
    startStep(installation),
  ];
}

/** Returns the steps for joining a cluster. The host starts first, because the leader has to reach it. */
function joinSteps(installation: Installation, pending: PendingJoin, onJoined: OnJoined): readonly Step[] {
  const { machine, paths } = installation;
  const { source } = installation.plan;
  const oldCluster = source.type === "invited" ? source.invitation.old_cluster : undefined;
  async function join(): Promise<void> {
    onJoined(await joinCluster(machine, pending));
    await updateRecord(paths.hosts, { join: undefined });
    await confirmTokens(installation);
  }
  return [
    ...prepareSteps(installation, { join: pending, ...(oldCluster && { old_cluster: oldCluster }) }),
    ...moveFilesSteps(installation),
    startStep(installation, { is_joining: true }),
    ["Join the cluster and catch up", join],
  ];
}

/**
 * Returns the step that reimports the same backup. That only adds files that were missing the first time, so
 * clients can stay connected.
 */
function refillStep({ paths, options }: Installation, directory: string): Step {
  const failure = "The server is running, but some files may still be missing.";
  return [
    `Import the missing files from ${directory}`,
    () => importBackup(directory, paths.admin, options, failure),
  ];
}

function stepsOf(installation: Installation, chosen: Case, onJoined: OnJoined): readonly Step[] {
  switch (chosen.type) {
    case "install":
      return installSteps(installation);
    case "upgrade":
      return upgradeSteps(installation);
    case "restore":
      return restoreSteps(installation, chosen.restore);
    case "join":
      return joinSteps(installation, chosen.pending, onJoined);
    case "refill":
      return [...stepsOf(installation, chosen.first, onJoined), refillStep(installation, chosen.folder)];
  }
}

/** Returns the final steps of every installation. */
function finishSteps(installation: Installation): readonly Step[] {
  const { machine, options } = installation;
  const { backup, source } = installation.plan;
  const steps: Step[] = [];
  // The job comes after any import, because its first backup may replace the one that was being restored.
  if (backup !== undefined) {
    steps.push([`Install the nightly backup to ${backup.folder}`, () => installBackupJob(machine, backup)]);
    if (options.backupTo !== undefined) steps.push(["Make a backup", () => backUpNow(machine, backup)]);
  }
  steps.push(["Flush the changes to disk", () => syncDisks(installation)]);
  // Delete the invitation as late as possible, because a rerun needs it if an earlier step fails.
  if (source.type === "invited")
    steps.push([`Delete the invitation in ${source.folder}`, () => removeInvitation(source.folder)]);
  return steps;
}

export async function installHost(machine: Machine, options: InstallOptions): Promise<void> {
  const plan = await planInstallation(machine, options);
  const installation = { machine, paths: pathsIn(machine.root), options, plan };
  let joined: Joined | undefined;
  const onJoined: OnJoined = (outcome) => {
    joined = outcome;
  };
  const steps = [...stepsOf(installation, plan, onJoined), ...finishSteps(installation)];
  try {
    if (options.dryRun) {
      print("This is a dry run, so nothing was changed. The installer would take these steps:");
      for (const [description] of withCleanup(machine, steps)) print(`- ${description}`);
    } else {
      await perform(machine, steps);
      await printNextSteps(installation.paths, plan, joined);
    }
  } finally {
    // Print the warnings even on failure, because a rerun doesn't repeat the restore warnings once the import
    // is complete.
    for (const warning of plan.warnings) warn(warning);
  }
  if (plan.backup !== undefined || plan.isRehearsal || hasClusterJob(machine)) return;
  warn(
    isHandWritten(machine, BACKUP_UNIT)
      ? `${BACKUP_UNIT} was installed by hand, and still runs its own copy of Troika. To replace it, add --backup-to FOLDER`
      : "there is no backup on this machine. To schedule nightly backups, run `sudo troika hosts install --backup-to FOLDER`",
  );
}

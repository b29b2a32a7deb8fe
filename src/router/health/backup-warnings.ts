/**
 * Builds backup warnings from the last backup that was reported to the cluster, and from each host's backup
 * job.
 */
import { CLUSTER, type Finding, urgent } from "../../api/findings/finding.ts";
import type { Reported } from "../cluster-client/cluster-client.ts";

/** How old a backup can be before we warn. This matches the TroikaBackupMissing alert. */
const OVERDUE_MS = 26 * 3_600_000;
const HELP = "see docs/backup.md#watch-the-job";

const isOverdue = (ms: number): boolean => Math.abs(Date.now() - ms) >= OVERDUE_MS;

function overdue(subject: string, ms: number, advice: string): Finding {
  const since =
    ms === 0 ? "none has succeeded yet" : `the last one was on ${new Date(ms).toISOString().slice(0, 10)}`;
  return urgent("backup-overdue", subject, `the backup is overdue (${since}): ${advice}`);
}

/**
 * Returns the time of the last successful backup. The hosts' job records take precedence over the cluster's,
 * because a job isn't complete until it has also saved the server's settings.
 */
export function lastBackupAt(reported: readonly Reported[]): string | undefined {
  const reports = reported.flatMap(({ seen }) => (seen.ok ? seen.value : []));
  const jobs = reports.flatMap(({ last_backup_ms }) => last_backup_ms ?? []);
  const ms = Math.max(0, ...(jobs.length > 0 ? jobs : reports.map(({ backup }) => backup?.time ?? 0)));
  return ms === 0 ? undefined : new Date(ms).toISOString();
}

export function backupWarnings(reported: readonly Reported[]): readonly Finding[] {
  const reports = reported.flatMap(({ node_id, seen }) => (seen.ok ? { ...seen.value, node_id } : []));
  // Check each host's job too. It can fail after reporting the backup to the cluster, because it also has to
  // save the server's settings.
  const jobs = reports.flatMap(({ node_id, last_backup_ms: ms }) =>
    typeof ms === "number" ? { node_id, ms } : [],
  );
  const warnings = jobs
    .filter(({ ms }) => isOverdue(ms))
    .map(({ node_id, ms }) =>
      overdue(node_id, ms, `check \`journalctl -u troika-backup\` on the host of ${node_id}`),
    );
  const [last] = reports.flatMap(({ backup }) => backup ?? []).sort((a, b) => b.time - a.time);
  if (last === undefined && jobs.length === 0 && reports.some(({ backup }) => backup === null))
    return [
      urgent("backup-missing", CLUSTER, "no backup has been recorded for this cluster: see docs/backup.md"),
    ];
  if (last === undefined) return warnings;
  if (warnings.length === 0 && isOverdue(last.time)) warnings.push(overdue(CLUSTER, last.time, HELP));
  const missing = last.lacking_files;
  const title = `the last backup is missing ${missing} ${missing === 1 ? "file" : "files"}: ${HELP}`;
  return missing > 0 ? [...warnings, urgent("backup-incomplete", CLUSTER, title)] : warnings;
}

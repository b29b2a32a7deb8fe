/**
 * Detects whether the cluster has lost data since the last backup.
 *
 * Any of these indicates a loss: the cluster has a different `founding_id`, it no longer remembers our last
 * backup report, its log is shorter, an old log index now has a newer record, or its historical task counts
 * have dropped.
 */
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import { BACKUP_REPORTS_MAX } from "../../src/state-machine/records.ts";
import type { DirectorySettings } from "./directory-settings.ts";
import type { Origin } from "./export.ts";
import { type Contents, EXPORT, linesIn, scanExport } from "./export-file.ts";
import { backupWith, hasGenerationOf } from "./generations.ts";
import type { LastBackup } from "./last-backup.ts";
import { WorkCounts } from "./work-counts.ts";

/**
 * The cluster ID prefix that the installer uses for a restore rehearsal, so that any machine can recognize
 * one.
 */
export const REHEARSAL_PREFIX = "troika-rehearsal-";
const ROLLED_BACK = "the cluster was rolled back to an earlier state";

export interface NewExport extends Contents {
  /**
   * Whether the history has diverged from the last backup: tasks that it counted are missing, or a log index
   * that it covers now has a newer record.
   */
  readonly has_forked: boolean;
}

function forks(line: ExportLine, last: LastBackup | undefined): boolean {
  if (last?.state.type !== "intact") return false;
  const { head } = last.state;
  const rewrites = (index = Number.POSITIVE_INFINITY, time = 0): boolean =>
    index <= head.applied_index && time > head.applied_time;
  if (line.type === "export")
    return line.applied_index < head.applied_index || rewrites(line.applied_index, line.applied_time);
  if (line.type === "event" || line.type === "operation")
    return rewrites(line.record.log_index, line.record.time);
  if (line.type !== "task") return false;
  const { created_at, created_index, ended_index, completed_at, attempts } = line.record;
  return (
    rewrites(created_index, created_at) ||
    rewrites(ended_index, completed_at) ||
    attempts.some(({ granted_index, granted_at }) => rewrites(granted_index, granted_at))
  );
}

export async function scanNewExport(
  lines: AsyncIterable<string>,
  last: LastBackup | undefined,
): Promise<NewExport> {
  const work = new WorkCounts();
  let hasForked = false;
  const contents = await scanExport(lines, "the new export", (line) => {
    work.add(line);
    hasForked ||= forks(line, last);
  });
  if (last?.state.type === "intact") hasForked ||= work.isBelow(last.state.work, contents.head.applied_time);
  return { ...contents, has_forked: hasForked };
}

/**
 * Checks whether a later backup may be missing data from `earlier`, because the cluster was bootstrapped
 * again or rolled back in between.
 */
export async function isMissingDataFrom(
  earlier: LastBackup,
  { founding_id, path }: LastBackup,
): Promise<boolean> {
  if (path === undefined || founding_id !== earlier.founding_id) return true;
  return (await scanNewExport(linesIn(path), earlier)).has_forked;
}

/**
 * Checks whether the cluster has forgotten our last backup report. A report is appended to the log after its
 * export is taken, so a cluster that remembers the report can't have lost that backup's data.
 */
function hasForgotten({ reported }: Origin, { folder_id, reported_ms }: DirectorySettings): boolean {
  if (reported_ms === undefined) return false;
  const later = reported.filter(({ time }) => time >= reported_ms);
  // The cluster retains a limited number of reports, so those from other directories may have evicted ours.
  return later.length < BACKUP_REPORTS_MAX && !later.some((report) => report.folder_id === folder_id);
}

/**
 * Returns the reason to hold the last backup (exempt it from expiry), or undefined if it may expire.
 * @throws {Problem} If the export comes from a different cluster. After a disaster, the address may point to
 *   an empty cluster, whose backup must not become the latest.
 */
export async function reasonToHold(
  directory: string,
  last: LastBackup,
  settings: DirectorySettings,
  next: NewExport,
  origin: Origin,
): Promise<string | undefined> {
  const { state, founding_id, export_id } = last;
  if (next.head.cluster_id.startsWith(REHEARSAL_PREFIX) && founding_id !== origin.founding_id)
    throw new Problem("This cluster is a rehearsal, so it can't replace another cluster's backup.");
  if (state.type === "renamed") return `its ${EXPORT} was renamed or moved away`;
  const isDifferentCluster =
    (founding_id !== undefined && founding_id !== origin.founding_id) ||
    (state.type === "intact" && state.head.cluster_id !== next.head.cluster_id);
  if (isDifferentCluster) {
    if (origin.imported === export_id && state.type === "intact") return undefined;
    if (
      origin.imported !== undefined &&
      (origin.imported === export_id ||
        hasGenerationOf(directory, origin.imported) ||
        (await backupWith(directory, origin.imported)))
    )
      return "the cluster was restored from a different backup";
    throw new Problem(
      `The existing backup was not replaced, because it belongs to another cluster, or to this one before it lost its data. Restore it, or choose another directory. To continue here without its data, rename ${join(directory, EXPORT)}, and the next backup will set it aside with its files.`,
    );
  }
  if (state.type === "damaged") return "its export or manifest is damaged";
  // Hold a backup without a `founding_id` only if the cluster now reports one. If a proxy removes that header,
  // we would otherwise hold every backup until the disk was full.
  if (founding_id === undefined && origin.founding_id !== undefined)
    return "it doesn't record which cluster it came from";
  return next.has_forked || hasForgotten(origin, settings) ? ROLLED_BACK : undefined;
}

/** Backups report to the cluster. The reports are not exported, because a restored cluster has had no backup yet. */
import type { ReportBackup } from "../commands.ts";
import type { Outcome } from "../outcomes.ts";
import { BACKUP_REPORTS_MAX } from "../records.ts";
import type { State } from "../state/state.ts";

/** A report replaces the last one of its folder, so a frequent job pushes out no report of a rare one. */
export function reportBackup(state: State, { folder_id, lacking_files }: ReportBackup): Outcome {
  const others = state.backups.filter((report) => report.folder_id !== folder_id);
  state.backups = [{ folder_id, time: state.now, lacking_files }, ...others].slice(0, BACKUP_REPORTS_MAX);
  return { type: "done" };
}

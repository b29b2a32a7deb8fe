/**
 * Stores the reports that backup jobs send to the cluster. Reports aren't exported, because a restored
 * cluster hasn't been backed up yet.
 */
import type { ReportBackup } from "../commands.ts";
import type { Outcome } from "../outcomes.ts";
import { BACKUP_REPORTS_MAX } from "../records.ts";
import type { State } from "../state/state.ts";

/**
 * Records a backup. Only the latest report per backup directory is kept, so that a frequent job can't evict
 * the report of an infrequent one.
 */
export function reportBackup(state: State, { folder_id, lacking_files }: ReportBackup): Outcome {
  const others = state.backups.filter((report) => report.folder_id !== folder_id);
  state.backups = [{ folder_id, time: state.now, lacking_files }, ...others].slice(0, BACKUP_REPORTS_MAX);
  return { type: "done" };
}

/**
 * Reads the time of the last successful backup. An installed server's backup job records it in a file, which
 * `troika serve` exposes to the Worker in the same directory as the tokens.
 */
import type { Directory } from "./token-directory.ts";

export const BACKUP_STATUS_FILE = "last-backup.json";

/**
 * Returns the time of the last successful backup in Unix milliseconds, 0 if none is known, or undefined if
 * the host has no backup job.
 */
export type LastBackup = () => Promise<number | undefined>;

export function lastBackupIn(directory: object): LastBackup {
  return async () => {
    try {
      const response = await (directory as Directory).fetch(`http://folder/${BACKUP_STATUS_FILE}`);
      const text = await response.text();
      return response.status === 404 ? undefined : new Date(JSON.parse(text).completed_ms).getTime() || 0;
    } catch {
      return 0;
    }
  };
}

/** What a folder remembers beside its backups. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { warn } from "../terminal/output.ts";
import { replaceFile } from "./replace-file.ts";

export const SETTINGS = "backup.settings.json";

const settingsFile = z.object({
  /** Absent in a folder of an older release, until `--keep` is given. */
  keep_days: z.int().min(0).optional(),
  /** No backup has been completed yet, so the files in the folder are leftovers. */
  is_new: z.literal(true).optional(),
  /** The cluster knows the folder by this id. */
  folder_id: z.uuid().optional(),
  /** The log's time in the last export whose report the cluster has confirmed. */
  reported_ms: z.number().optional(),
});

export type FolderSettings = z.output<typeof settingsFile>;

export function readFolderSettings(folder: string): FolderSettings | undefined {
  const path = join(folder, SETTINGS);
  if (!existsSync(path)) return undefined;
  try {
    return settingsFile.parse(JSON.parse(readFileSync(path, "utf8").trim()));
  } catch {
    warn(`${path} cannot be read, so it is written again: check the backup's disk, and set --keep`);
    return undefined;
  }
}

export function writeFolderSettings(folder: string, settings: FolderSettings): Promise<void> {
  return replaceFile(folder, SETTINGS, `${JSON.stringify(settings)}\n`, "backup");
}

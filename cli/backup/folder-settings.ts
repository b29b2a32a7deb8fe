/** The settings that a backup directory stores alongside its backups. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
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

/** Returns undefined if the file is missing or damaged. One that belongs to another user may be intact, so that is an error. */
export function parseSettings(folder: string): FolderSettings | undefined {
  try {
    return settingsFile.parse(JSON.parse(readFileSync(join(folder, SETTINGS), "utf8").trim()));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EACCES") throw error;
    return undefined;
  }
}

export function readFolderSettings(folder: string): FolderSettings | undefined {
  const [path, settings] = [join(folder, SETTINGS), parseSettings(folder)];
  if (settings === undefined && existsSync(path))
    warn(`${path} is damaged and will be rewritten. Check the backup disk, and set --keep again`);
  return settings;
}

export function writeFolderSettings(folder: string, settings: FolderSettings): Promise<void> {
  return replaceFile(folder, SETTINGS, `${JSON.stringify(settings)}\n`, "backup");
}

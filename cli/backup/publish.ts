/** Makes the backup in a scratch folder the newest one. */
import { existsSync, readdirSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { EXPORT, headOf } from "./export-file.ts";
import { SETTINGS } from "./folder-settings.ts";
import { SCRATCH } from "./generations.ts";
import { FOUNDING, notedFounding } from "./last-backup.ts";
import { MANIFEST } from "./manifest.ts";
import { isFolder } from "./shared-files.ts";

export async function publish(
  folder: string,
  scratch: string,
  names: readonly string[] = [SETTINGS, EXPORT, MANIFEST, FOUNDING],
): Promise<void> {
  for (const name of names) await rename(join(scratch, name), join(folder, name));
  await flush(folder);
}

/** A run that was killed after it had renewed the export has left that export's notes behind. */
export async function completePublishing(folder: string): Promise<void> {
  const parent = join(folder, SCRATCH);
  if (!isFolder(parent)) return;
  const head = await headOf(join(folder, EXPORT)).catch(() => undefined);
  for (const scratch of readdirSync(parent).map((name) => join(parent, name))) {
    if (head === undefined || !isFolder(scratch)) continue;
    if ((await notedFounding(scratch))?.export_id !== head.export_id) continue;
    const left = [MANIFEST, FOUNDING].filter((name) => existsSync(join(scratch, name)));
    await publish(folder, scratch, left);
  }
}

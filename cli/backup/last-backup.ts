/** Determines the state of the latest backup before a new one replaces it. */
import { hash } from "node:crypto";
import { existsSync, readdirSync, statSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { DamagedExport, EXPORT, type Head, headOf, linesIn, scanExport } from "./export-file.ts";
import { fileIdsIn } from "./file-copy.ts";
import { MANIFEST, manifestOf, readManifest } from "./manifest.ts";
import { WorkCounts } from "./work-counts.ts";

/** Records which cluster bootstrap the export came from. */
export const FOUNDING = "founding.json";

export interface LastBackup {
  /** The export's ID, or a hash of `file_ids` if the ID is unknown. */
  readonly export_id: string;
  readonly created_at: string;
  /** The path of the export, which may have been renamed within the directory. */
  readonly path: string | undefined;
  /** The IDs of the files that this backup may need. */
  readonly file_ids: readonly string[];
  readonly founding_id: string | undefined;
  readonly state:
    | {
        readonly type: "intact";
        readonly head: Head;
        readonly work: WorkCounts;
        readonly has_manifest: boolean;
      }
    | { readonly type: "damaged" }
    /** Someone has renamed the export or moved it elsewhere. */
    | { readonly type: "renamed" };
}

export async function readFoundingFile(
  directory: string,
): Promise<{ export_id?: string; founding_id?: string } | undefined> {
  return readFile(join(directory, FOUNDING), "utf8")
    .then(JSON.parse)
    .catch(() => undefined);
}

async function findExport(directory: string, exportId: string): Promise<string | undefined> {
  for (const entry of readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile())) {
    const path = join(directory, entry.name);
    const head = await headOf(path).catch(() => undefined);
    if (head?.export_id === exportId) return path;
  }
  return undefined;
}

async function intactBackup(directory: string): Promise<LastBackup> {
  const path = join(directory, EXPORT);
  const work = new WorkCounts();
  const contents = await scanExport(linesIn(path), path, (line) => work.add(line));
  const { head, files } = contents;
  const [recorded, manifest] = [await readFoundingFile(directory), await manifestOf(directory, contents)];
  return {
    export_id: head.export_id,
    created_at: manifest?.created_at ?? statSync(path).mtime.toISOString(),
    path,
    file_ids: files.map(({ file_id }) => file_id),
    // Trust founding.json only if it matches this export. A crash, a user or an older release may have
    // replaced one without the other.
    founding_id: recorded?.export_id === head.export_id ? recorded.founding_id : undefined,
    state: { type: "intact", head, work, has_manifest: manifest !== undefined },
  };
}

/**
 * Inspects the directory's latest backup, or returns undefined if there isn't one.
 * @param isNew Whether a first backup was started but never completed. If so, files with no trace of an
 *   export are treated as its leftovers.
 */
export async function findLastBackup(directory: string, isNew: boolean): Promise<LastBackup | undefined> {
  const has = (name: string): boolean => existsSync(join(directory, name));
  if (has(EXPORT))
    try {
      return await intactBackup(directory);
    } catch (error) {
      if (!(error instanceof DamagedExport || (error as NodeJS.ErrnoException).code === "EIO")) throw error;
    }
  const fileIds = await fileIdsIn(join(directory, "files"));
  if (![EXPORT, MANIFEST, FOUNDING].some(has) && (isNew || fileIds.length === 0)) return undefined;
  const [recorded, manifest] = [
    await readFoundingFile(directory),
    await readManifest(directory).catch(() => undefined),
  ];
  const exportId = String(recorded?.export_id ?? manifest?.export_id ?? hash("sha256", fileIds.join()));
  return {
    export_id: exportId,
    created_at: manifest?.export_id === exportId ? manifest.created_at : new Date().toISOString(),
    path: has(EXPORT) ? join(directory, EXPORT) : await findExport(directory, exportId),
    file_ids: fileIds,
    founding_id: recorded?.founding_id,
    state: { type: has(EXPORT) ? "damaged" : "renamed" },
  };
}

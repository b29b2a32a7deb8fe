/** Provides a consistent view of a backup, even if the nightly job replaces it while we are reading. */
import { createHash } from "node:crypto";
import { globSync, statSync } from "node:fs";
import { open, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { Problem } from "../../process/problem.ts";
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { refuseRootIn } from "../system/ownership.ts";
import { withProgress } from "../terminal/progress.ts";
import { type Contents, DamagedExport, EXPORT, linesIn, scanExport } from "./export-file.ts";
import { type Defect, defectText, findDefect, partPath, transferEach } from "./file-copy.ts";
import { generationsIn } from "./generations.ts";
import { type Manifest, manifestOf } from "./manifest.ts";

const LISTED_FILES_MAX = 20;

export interface OpenedExport extends Contents {
  readonly manifest: Manifest | undefined;
  /** Rereads the export's lines. Throws before yielding the last one if the contents have changed. */
  read(): AsyncGenerator<string>;
  /** Throws a {@link Problem} if the export has been replaced since we opened it. */
  requireCurrent(): Promise<void>;
}

/**
 * Throws a {@link Problem} if the user passed a file, such as the export or an archive, instead of a backup
 * directory.
 */
export function rejectFileAsBackup(path: string): void {
  if (statSync(path, { throwIfNoEntry: false })?.isFile())
    throw new Problem(`${path} is a file. Pass the backup directory, which contains ${EXPORT}.`);
}

/**
 * Returns the path of a backup directory's export.
 * @throws {Problem} If there is no export.
 */
export function exportPathIn(directory: string): string {
  const path = join(directory, EXPORT);
  if (statSync(path, { throwIfNoEntry: false }) !== undefined) return path;
  throw new Problem(`${directory} has no ${EXPORT}. ${adviceForMissingBackup(directory)}`);
}

export function adviceForMissingBackup(directory: string): string {
  const nested = globSync(`*/${EXPORT}`, { cwd: directory }).sort().at(-1);
  return nested === undefined
    ? "Check the path, and that its disk is mounted."
    : `Specify the directory of a single backup, such as ${join(directory, dirname(nested))}.`;
}

/** Suggests what to restore instead of a damaged export. */
function alternativeTo(file: string): string {
  const previous = basename(file) === EXPORT ? generationsIn(dirname(file)).at(-1) : undefined;
  return `Use an intact copy, or ${previous === undefined ? "an earlier backup" : `the previous backup in ${previous}`}.`;
}

/**
 * Opens an export and validates all of it before calling `use`. Once a cluster has imported part of a damaged
 * export, it won't accept a different one.
 */
export async function withExport<Result>(
  file: string,
  use: (opened: OpenedExport) => Promise<Result>,
  visit?: (line: ExportLine) => void,
): Promise<Result> {
  const handle = await open(file);
  try {
    const contents = await withProgress(`Checking ${file}`, () =>
      scanExport(linesIn(file, handle), file, visit),
    ).catch((error: unknown) => {
      throw error instanceof DamagedExport
        ? new DamagedExport(`${error.message} ${alternativeTo(file)}`)
        : error;
    });
    const manifest = basename(file) === EXPORT ? await manifestOf(dirname(file), contents) : undefined;
    const changed = new Problem(`${file} was replaced while it was being read. Run the command again.`);
    async function* read(): AsyncGenerator<string> {
      const hash = createHash("sha256");
      let count = 0;
      for await (const line of linesIn(file, handle)) {
        hash.update(`${line}\n`);
        if (++count === contents.lines && hash.copy().digest("hex") !== contents.sha256) throw changed;
        yield line;
      }
    }
    async function requireCurrent(): Promise<void> {
      const [opened, named] = [await handle.stat(), await stat(file)];
      if (opened.ino !== named.ino || opened.mtimeMs !== named.mtimeMs) throw changed;
    }
    return await use({ ...contents, manifest, read, requireCurrent });
  } finally {
    await handle.close();
  }
}

export interface Findings {
  /** The files that the manifest already lists as missing. */
  readonly known: readonly FileRecord[];
  /** The other files that are not intact. */
  readonly flaws: ReadonlyMap<FileRecord, Defect>;
}

/**
 * Verifies a backup's files against the export's records.
 * @param check Verifies one file. Override it to skip files or to collect data as it is read.
 */
export async function checkFiles(
  directory: string,
  backup: OpenedExport,
  check: typeof findDefect = findDefect,
): Promise<Findings> {
  const copy = join(directory, "files");
  const knownMissing = new Set(backup.manifest?.lacking);
  const [known, flaws] = [[] as FileRecord[], new Map<FileRecord, Defect>()];
  await transferEach("Checking files", backup.files, async (file, { count }) => {
    for (const part of file.parts.keys()) refuseRootIn(partPath(copy, file, part));
    const defect = await check(copy, file, (bytes) => count(bytes.length));
    if (defect === undefined) return;
    if (knownMissing.has(file.file_id)) known.push(file);
    else flaws.set(file, defect);
  });
  if (flaws.size > 0) await backup.requireCurrent();
  return { known, flaws };
}

/** Formats a summary such as `2 of 8 files are not intact: A is missing, B is truncated`. */
function describeDefects(flaws: Findings["flaws"], total: number): string {
  const all = Array.from(flaws, ([{ file_id }, defect]) => `${file_id} is ${defectText(defect)}`).sort();
  const more = all.length > LISTED_FILES_MAX ? `, and ${all.length - LISTED_FILES_MAX} more` : "";
  return `${all.length} of ${total} files ${all.length === 1 ? "is" : "are"} not intact: ${all.slice(0, LISTED_FILES_MAX).join(", ")}${more}`;
}

/**
 * Throws if a file is damaged or missing, unless the manifest already lists it as missing. Without a
 * manifest, missing files are allowed, because the cluster may have lost them before the backup.
 */
export function requireIntact(
  directory: string,
  { manifest, files }: OpenedExport,
  { flaws }: Findings,
): void {
  if ([...flaws.values()].every((defect) => defect === "missing" && manifest === undefined)) return;
  throw new Problem(
    `Nothing was imported. In ${directory}, ${describeDefects(flaws, files.length)}. Use another copy of the backup, since its generations may share these files, or add --accept-loss to import the rest.`,
  );
}

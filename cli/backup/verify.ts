/** `backup --verify`: checks every backup in a directory, without contacting a cluster. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { orProblem } from "../connection/errors.ts";
import { asOwnerOf, isRootAmongOthers } from "../system/ownership.ts";
import { print, printJson } from "../terminal/output.ts";
import { EXPORT } from "./export-file.ts";
import { defectText, findDefect, partPath } from "./file-copy.ts";
import { earlierIn } from "./generations.ts";
import {
  checkFiles,
  exportPathIn,
  type OpenedExport,
  rejectFileAsBackup,
  withExport,
} from "./opened-backup.ts";
import { findServerFileDefect, SERVER_FILE } from "./server-file.ts";

/** Display labels for the states in the JSON output. */
const STATE_LABELS = { whole: "intact", unchecked: "not fully checked", flawed: "DAMAGED" } as const;

interface Verdict {
  readonly folder: string;
  readonly state: keyof typeof STATE_LABELS;
  readonly summary: string;
  /** One message for each missing or damaged file. */
  readonly files: readonly string[];
}

/** Returns a cache key for a copy of a file. Copies that are hard links to the same data share a key. */
function linksOf(directory: string, file: FileRecord): string | undefined {
  try {
    const parts = file.parts.map((_, part) => statSync(partPath(directory, file, part), { bigint: true }));
    return [
      file.file_id,
      ...parts.map(({ dev, ino, nlink }) => (nlink > 1 ? `${dev}:${ino}` : directory)),
    ].join();
  } catch {
    return undefined;
  }
}

/**
 * Returns a file checker that skips hard links to files that it has already verified in another generation.
 */
function sharedCheck(): typeof findDefect {
  const intact = new Set<string>();
  return async (directory, file, onChunk) => {
    const key = linksOf(directory, file);
    if (key !== undefined && intact.has(key)) return undefined;
    const defect = await findDefect(directory, file, onChunk);
    if (key !== undefined && defect === undefined) intact.add(key);
    return defect;
  };
}

async function verdictOf(directory: string, check: typeof findDefect): Promise<Verdict> {
  async function judge(backup: OpenedExport): Promise<Verdict> {
    const { known, flaws } = await checkFiles(directory, backup, check);
    const { manifest, lines } = backup;
    const erasedIds = new Set(manifest?.erased);
    const unserved = known.filter(({ file_id }) => !erasedIds.has(file_id));
    const files = [
      ...Array.from(flaws, ([{ file_id }, defect]) => `file ${file_id} is ${defect}`).sort(),
      ...unserved
        .map(
          ({ file_id }) =>
            `file ${file_id} is missing, because the cluster couldn't serve it during the backup`,
        )
        .sort(),
    ];
    const [total, erased] = [backup.files.length, known.length - unserved.length];
    const note = erased === 0 ? "" : ` (${erased} erased during the backup)`;
    const counts = `${lines} lines, ${total - files.length - erased} of ${total} files${note}`;
    const origin = manifest
      ? `from ${manifest.created_at}`
      : "but no manifest for its export, so damage could go unnoticed. It may come from an older release or from `troika export`, or be an incomplete copy";
    const serverDefect = findServerFileDefect(directory);
    const hasBadServerFile =
      serverDefect === "missing" ? manifest?.has_server_file : serverDefect !== undefined;
    if (hasBadServerFile) files.push(`${SERVER_FILE} is ${serverDefect}`);
    const state = flaws.size > 0 || hasBadServerFile ? "flawed" : manifest ? "whole" : "unchecked";
    return { folder: directory, state, summary: `${counts}, ${origin}.`, files };
  }
  const checking = async () => withExport(exportPathIn(directory), judge);
  return orProblem("The rest of this backup wasn't checked", checking()).catch((error: unknown) => {
    if (!(error instanceof Problem)) throw error;
    return { folder: directory, state: "flawed", summary: error.message, files: [] };
  });
}

export async function verify(directory: string, json: boolean): Promise<void> {
  rejectFileAsBackup(directory);
  const check = sharedCheck();
  const verdicts: Verdict[] = [];
  async function checkAll(): Promise<void> {
    const earlier = earlierIn(directory).toReversed();
    if (earlier.length === 0) exportPathIn(directory);
    for (const path of [directory, ...earlier]) verdicts.push(await verdictOf(path, check));
  }
  await (isRootAmongOthers() ? asOwnerOf(join(directory, EXPORT), checkAll) : checkAll());
  if (json) printJson({ backups: verdicts });
  else
    for (const { folder, state, summary, files } of verdicts) {
      print(`${folder} is ${STATE_LABELS[state]}: ${summary}`);
      for (const message of files) print(`  ${defectText(message)}`);
    }
  const damaged = verdicts.filter(({ state }) => state === "flawed").length;
  if (damaged > 0)
    throw new Problem(
      `${damaged} of the ${verdicts.length} backups in ${directory} ${damaged === 1 ? "is" : "are"} damaged.`,
    );
}

/** `backup --verify`: checks every backup in a directory, without contacting a cluster. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { orProblem } from "../connection/errors.ts";
import { asOwnerOf, isRootAmongOthers } from "../system/ownership.ts";
import { print, printJson } from "../terminal/output.ts";
import { EXPORT } from "./export-file.ts";
import { flawOf, flawText, partPath } from "./file-copy.ts";
import { earlierIn } from "./generations.ts";
import {
  checkFiles,
  exportPathIn,
  type OpenedExport,
  rejectFileAsBackup,
  withExport,
} from "./opened-backup.ts";
import { flawOfServerFile, SERVER_FILE } from "./server-file.ts";

/** Display labels for the states in the JSON output. */
const WORDS = { whole: "intact", unchecked: "not fully checked", flawed: "DAMAGED" } as const;

interface Verdict {
  readonly folder: string;
  readonly state: keyof typeof WORDS;
  readonly summary: string;
  /** One message for each missing or damaged file. */
  readonly files: readonly string[];
}

/** Returns a cache key that is equal for copies whose parts are hard links to the same data. */
function linksOf(folder: string, file: FileRecord): string | undefined {
  try {
    const parts = file.parts.map((_, part) => statSync(partPath(folder, file, part), { bigint: true }));
    return [
      file.file_id,
      ...parts.map(({ dev, ino, nlink }) => (nlink > 1 ? `${dev}:${ino}` : folder)),
    ].join();
  } catch {
    return undefined;
  }
}

/**
 * Returns a file checker that skips hard links to files that it has already verified in another generation.
 */
function sharedCheck(): typeof flawOf {
  const intact = new Set<string>();
  return async (folder, file, onPart) => {
    const key = linksOf(folder, file);
    if (key !== undefined && intact.has(key)) return undefined;
    const flaw = await flawOf(folder, file, onPart);
    if (key !== undefined && flaw === undefined) intact.add(key);
    return flaw;
  };
}

async function verdictOf(folder: string, check: typeof flawOf): Promise<Verdict> {
  async function judge(backup: OpenedExport): Promise<Verdict> {
    const { known, flaws } = await checkFiles(folder, backup, check);
    const files = [
      ...Array.from(flaws, ([{ file_id }, flaw]) => `file ${file_id} is ${flaw}`).sort(),
      ...known.map(({ file_id }) => `file ${file_id} was already lost in the cluster`).sort(),
    ];
    const { manifest, lines } = backup;
    const counts = `${lines} lines, ${backup.files.length - files.length} of ${backup.files.length} files`;
    const origin = manifest
      ? `from ${manifest.created_at}`
      : "but no manifest for its export, so damage could go unnoticed. It may come from an older release or from `troika export`, or be an incomplete copy";
    const server_flaw = flawOfServerFile(folder);
    const lacks_server = server_flaw === "missing" ? manifest?.has_server_file : server_flaw !== undefined;
    if (lacks_server) files.push(`${SERVER_FILE} is ${server_flaw}`);
    const state = flaws.size > 0 || lacks_server ? "flawed" : manifest ? "whole" : "unchecked";
    return { folder, state, summary: `${counts}, ${origin}.`, files };
  }
  const checking = async () => withExport(exportPathIn(folder), judge);
  return orProblem("The rest of this backup wasn't checked", checking()).catch((error: unknown) => {
    if (!(error instanceof Problem)) throw error;
    return { folder, state: "flawed", summary: error.message, files: [] };
  });
}

export async function verify(folder: string, json: boolean): Promise<void> {
  rejectFileAsBackup(folder);
  const check = sharedCheck();
  const verdicts: Verdict[] = [];
  async function checkAll(): Promise<void> {
    const earlier = earlierIn(folder).toReversed();
    if (earlier.length === 0) exportPathIn(folder);
    for (const path of [folder, ...earlier]) verdicts.push(await verdictOf(path, check));
  }
  await (isRootAmongOthers() ? asOwnerOf(join(folder, EXPORT), checkAll) : checkAll());
  if (json) printJson({ backups: verdicts });
  else
    for (const { folder, state, summary, files } of verdicts) {
      print(`${folder} is ${WORDS[state]}: ${summary}`);
      for (const sentence of files) print(`  ${flawText(sentence)}`);
    }
  const flawed = verdicts.filter(({ state }) => state === "flawed").length;
  if (flawed > 0)
    throw new Problem(
      `${flawed} of the ${verdicts.length} backups in ${folder} ${flawed === 1 ? "is" : "are"} damaged.`,
    );
}

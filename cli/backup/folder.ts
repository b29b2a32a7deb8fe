/** `backup`: an export and the files that it names, in a folder whose content is replaced only by a complete backup. */

import { existsSync } from "node:fs";
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { Problem } from "../../process/problem.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import type { TargetFlags } from "../connection/flags.ts";
import { clientFor } from "../connection/target.ts";
import { withFolderLock } from "../system/folder-lock.ts";
import { refuseRootIn } from "../system/ownership.ts";
import { print, printJson, warn } from "../terminal/output.ts";
import { fileSize } from "../terminal/progress.ts";
import { type Absence, downloadFiles } from "./download.ts";
import { saveExport } from "./export.ts";
import { EXPORT, filesIn, type Head, headOf } from "./export-file.ts";
import { copyFiles, duplicate, duplicateFiles, goneFiles, removeOtherFiles } from "./file-copy.ts";
import { roomIn } from "./host-room.ts";

export type BackupFlags = TargetFlags & { readonly filesFrom?: string };

const FOUNDING = "founding.json";
const SECRET_ENTRIES = [
  `/${EXPORT}`,
  "/restored.jsonl",
  "/server.json",
  "/files/",
  "/earlier-*/",
  "/.incomplete/",
];
const EXPORTS_MAX = 3;

/** The file also names its export, so it says nothing about one that a crash, a user or an earlier release has put beside it. */
async function foundingIn(folder: string, export_id: string): Promise<string | undefined> {
  const noted = await readFile(join(folder, FOUNDING), "utf8")
    .then(JSON.parse)
    .catch(() => undefined);
  return noted?.export_id === export_id ? noted.founding_id : undefined;
}

/**
 * After a disaster, the address leads to a new and empty cluster, whose backup must not replace the one that is needed.
 * Returns the name of a folder for the last backup if it is unknown whether that is so.
 */
async function requireSuccessor(
  folder: string,
  now: Head,
  founding_id: string | undefined,
): Promise<string | undefined> {
  const last = join(folder, EXPORT);
  if (!existsSync(last)) return undefined;
  const before = await headOf(last);
  const known = await foundingIn(folder, before.export_id);
  const is_kept = known === undefined && founding_id !== undefined;
  const is_successor = known === founding_id && before.applied_index <= now.applied_index;
  if (before.cluster_id !== now.cluster_id || !(is_kept || is_successor))
    throw new Problem(
      `The last backup stays, because it is of another cluster, or of this one before it lost its data. When you have checked this cluster, rename ${last}, and delete it only after the next backup has succeeded.`,
    );
  // With a cluster of an earlier release, every backup would be kept, until the disk is full.
  if (founding_id === undefined)
    warn("upgrade the cluster: until then, one that is founded anew can replace this backup");
  if (!is_kept) return undefined;
  return `earlier-${new Date(before.applied_time).toISOString().slice(0, 10)}-${before.export_id.slice(0, 8).replaceAll(/\W/g, "-")}`;
}

/** Leaves the last backup in place too, so the folder has one at every moment. */
async function keepLast(folder: string, scratch: string, name: string): Promise<void> {
  const [last, partial, kept] = [join(folder, EXPORT), join(scratch, name), join(folder, name)];
  if (!existsSync(kept)) {
    await mkdir(join(partial, "files"), { recursive: true, mode: 0o700 });
    await duplicateFiles(join(folder, "files"), join(partial, "files"), await filesIn(last));
    await duplicate(last, join(partial, EXPORT));
    await flush(partial);
    await rename(partial, kept);
    await flush(folder);
  }
  warn(
    `the last backup is kept in ${kept}, because it does not say which founding of the cluster it is of. Delete it when you have checked that the cluster has its data`,
  );
}

/** Failed backups leave their files behind. Once those have filled the disk, no later backup would succeed. */
async function removeLeftovers(folder: string, next: readonly FileRecord[]): Promise<void> {
  // An export that was renamed, or cannot be read, may need any of the files.
  const last = await filesIn(join(folder, EXPORT)).catch(() => undefined);
  if (last !== undefined) await removeOtherFiles(join(folder, "files"), [...last, ...next]);
}

interface Collected extends Awaited<ReturnType<typeof saveExport>> {
  readonly head: Head;
  readonly earlier: string | undefined;
  readonly files: readonly FileRecord[];
  readonly absent: ReadonlyMap<string, Absence>;
}

/** Saves an export in `scratch`, and adds its files to those of the last backup. */
async function collect(folder: string, scratch: string, flags: BackupFlags): Promise<Collected> {
  const client = clientFor(flags);
  const [next, copy] = [join(scratch, EXPORT), join(folder, "files")];
  const requireRoom = roomIn(folder);
  const target = { folder: copy, scratch, requireRoom, intact: new Set<string>() };
  // The first copy gets the files that are deleted during the export, and the second one those that were added.
  if (flags.filesFrom) await copyFiles(flags.filesFrom, copy, requireRoom);
  for (let round = 1; ; round++) {
    const saved = await saveExport(next, { ...flags, stale: false }, requireRoom);
    if (flags.filesFrom) await copyFiles(flags.filesFrom, copy, requireRoom);
    const head = await headOf(next);
    const earlier = await requireSuccessor(folder, head, saved.founding_id);
    const files = await filesIn(next);
    await removeLeftovers(folder, files);
    const gone = new Set(flags.filesFrom ? await goneFiles(client, copy, files) : []);
    const wanted = files.filter(({ file_id }) => !gone.has(file_id));
    const absent = new Map(await downloadFiles(client, wanted, target));
    for (const file_id of gone) absent.set(file_id, "lost");
    // During a long download, tasks end and lose their inputs. A newer export has their results, and needs few further files.
    const isOutdated = [...absent.values()].includes("deleted");
    if (!isOutdated || round === EXPORTS_MAX) return { ...saved, head, earlier, files, absent };
    await rm(next);
  }
}

async function replaceBackup(folder: string, flags: BackupFlags): Promise<void> {
  const [file, copy, scratch] = [join(folder, EXPORT), join(folder, "files"), join(folder, ".incomplete")];
  const next = join(scratch, EXPORT);
  try {
    await rm(scratch, { recursive: true, force: true });
    await mkdir(scratch);
    const { lines, bytes, founding_id, head, earlier, files, absent } = await collect(folder, scratch, flags);
    if (earlier !== undefined) await keepLast(folder, scratch, earlier);
    const founding = JSON.stringify({ founding_id, export_id: head.export_id });
    await writeFile(join(scratch, FOUNDING), `${founding}\n`, { flush: true });
    await rename(next, file);
    await rename(join(scratch, FOUNDING), join(folder, FOUNDING));
    await flush(folder);
    await removeOtherFiles(copy, files);
    for (const [file_id, why] of absent)
      warn(
        `the backup lacks file ${file_id}, which ${why === "damaged" ? "is damaged in the cluster's store" : "the cluster no longer has"}`,
      );
    const gone = [...absent.keys()].sort();
    const count = files.filter(({ state }) => state === "complete").length - gone.length;
    if (flags.json) printJson({ file, lines, bytes, files: count, gone });
    else
      print(`${folder} has an export of ${fileSize(bytes)}, and ${count} ${count === 1 ? "file" : "files"}.`);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

export async function backUp(folder: string, flags: BackupFlags): Promise<void> {
  const copy = join(folder, "files");
  refuseRootIn(copy);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  ignoreInGit(folder, SECRET_ENTRIES);
  await mkdir(copy, { recursive: true, mode: 0o700 });
  // Two runs would remove each other's files.
  const busy = `Another backup into ${folder} is running.`;
  await withFolderLock({ folder, name: "backup", busy }, () => replaceBackup(folder, flags));
}

/**
 * The life cycle of a generation. Every step that creates, changes or deletes an earlier backup is in this
 * file.
 *
 *     latest ──keep──▶ generation ──expire──▶ spare, or deleted
 *        │               │     └─────evict──▶ deleted
 *        └──hold──▶ held ◀──hold
 *
 * - Keep: before the latest backup is replaced, it is linked into `generations/`.
 * - Hold: a backup with data that the cluster may have lost becomes `earlier-…`. Only a person deletes it.
 * - Expire: after a new backup is published, the generations outside the retention period are deleted.
 * - Evict: if a new backup doesn't fit on the disk, the oldest generations are deleted early.
 * - Spare: an expired generation leaves its links behind, and the next generation starts from them.
 * - Repair: when a damaged file is downloaded again, the earlier backups that share it receive the new copy
 *   too.
 */
import { randomUUID } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { mkdir, rename, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { flush } from "../../process/files/flush.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { warn } from "../terminal/output.ts";
import { isMissingDataFrom } from "./data-loss.ts";
import { bytesToKeep, bytesToSave, deletionCounter, fits, freeBytes } from "./disk-space.ts";
import { type Contents, EXPORT } from "./export-file.ts";
import { fileIdsIn, findDefect, partPath, removeOtherFiles, removeTree } from "./file-copy.ts";
import { BACKUP_LAYOUT, FILES_LAYOUT, rescueForeignEntries } from "./foreign-entries.ts";
import {
  dayOf,
  earlierIn,
  GENERATIONS,
  generationPath,
  generationsIn,
  heldIn,
  heldPath,
  suffixOf,
  unnumbered,
} from "./generations.ts";
import { duplicate, duplicateFiles, isDirectory, sharesParts } from "./hard-links.ts";
import { FOUNDING, findLastBackup, type LastBackup } from "./last-backup.ts";
import { MANIFEST } from "./manifest.ts";
import { discard, SCRATCH, type Workspace } from "./scratch.ts";
import { SERVER_FILE } from "./server-file.ts";

/** Holds an expired generation's hard links. Reusing them saves a mkdir and an fsync per file. */
export const SPARE = join(GENERATIONS, ".spare");
/**
 * The name prefix of an eviction marker.
 *
 * On a network share with snapshots or a recycle bin, deleting files frees no space, so we could evict every
 * generation for nothing. To prevent that, an evicted generation's directory is renamed to a marker, whose
 * name records how many bytes must be free before the next eviction. Unlike creating a file, a rename works
 * on a full disk.
 */
const MARKER = `${SCRATCH}-awaits-`;
/**
 * How long to wait for deleted space to become free. ZFS and btrfs release it at a later commit, which
 * happens every 30 s on btrfs.
 */
const FREEING_TIMEOUT_MS = 35_000;
const FREEING_POLL_MS = 250;
/** An allowance for the few blocks that the marker and the lease occupy. */
const UNFREED_BYTES = 65_536;

/**
 * Links or copies the latest backup to `path`. The original stays in place, so the directory always contains
 * a complete backup.
 */
async function copyLast({ folder, scratch }: Workspace, last: LastBackup, path: string): Promise<void> {
  const partial = join(scratch, basename(path));
  if (existsSync(path)) {
    // An earlier run may have saved only the files, because someone had moved the export away. Add it now.
    if (last.path === undefined || existsSync(join(path, EXPORT))) return;
    await duplicate(last.path, partial);
    if (existsSync(partial)) await rename(partial, join(path, EXPORT));
    return flush(path);
  }
  await mkdir(partial, { mode: 0o700 });
  const spare = join(folder, SPARE);
  if (isDirectory(spare)) {
    await rescueForeignEntries(spare, FILES_LAYOUT);
    await rename(spare, join(partial, "files"));
  } else await mkdir(join(partial, "files"), { mode: 0o700 });
  await duplicateFiles(join(folder, "files"), join(partial, "files"), last.file_ids);
  if (last.path !== undefined) await duplicate(last.path, join(partial, EXPORT));
  for (const name of [MANIFEST, FOUNDING, SERVER_FILE])
    if (existsSync(join(folder, name))) await duplicate(join(folder, name), join(partial, name));
  // The copy must be durable before it gets its name, and that name must be durable before the original is
  // replaced.
  await flush(partial);
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await rename(partial, path);
  await flush(dirname(path));
  await flush(folder);
}

export function keepLast(workspace: Workspace, last: LastBackup): Promise<void> {
  return copyLast(workspace, last, generationPath(workspace.folder, last));
}

const CHECK_HELD = "Delete it once you have confirmed that the cluster has its data";

export async function holdLast(workspace: Workspace, last: LastBackup, reason: string): Promise<void> {
  const path = heldPath(workspace.folder, last);
  await copyLast(workspace, last, path);
  const advice = last.path === undefined ? ` Put its export there as ${EXPORT}.` : "";
  warn(`the previous backup was set aside in ${path} because ${reason}.${advice} ${CHECK_HELD}`);
}

/**
 * Holds the newest generation with an intact export if the cluster may have lost its data. We normally detect
 * data loss by comparing the cluster with the latest backup, but that isn't enough if the backup is damaged
 * or missing, or if an older release wrote it without comparing.
 */
export async function holdGenerationIfLost(
  { folder }: Workspace,
  last: LastBackup | undefined,
): Promise<void> {
  if (last?.state.type === "intact" && last.state.has_manifest) return;
  // The name records which backup caused the hold, so that a retry doesn't hold one more generation each
  // time.
  const prefix = `earlier-before${suffixOf(last?.export_id ?? randomUUID())}-`;
  if (heldIn(folder).some((path) => basename(path).startsWith(prefix))) return;
  const isComparable = last?.state.type === "intact";
  for (const path of generationsIn(folder).toReversed()) {
    const generation = isDirectory(join(path, "files")) ? await findLastBackup(path, false) : undefined;
    if (generation?.state.type !== "intact") continue;
    if (isComparable && !(await isMissingDataFrom(generation, last))) return;
    const held = join(folder, prefix + unnumbered(path));
    await rename(path, held);
    // Sync the destination directory first, so that the backup survives a power loss under at least one name.
    await flush(folder);
    await flush(dirname(path));
    const reason = isComparable
      ? "may be missing data that the cluster has lost"
      : "can't be compared with the cluster";
    return warn(`the latest backup ${reason}, so the one before it was set aside in ${held}. ${CHECK_HELD}`);
  }
}

/**
 * Returns the generations to delete. We keep the second newest backup and the last backup of each retained
 * day.
 *
 * A day is counted only when a backup has a later date than its predecessor, and each date counts once, so
 * setting the clock back doesn't expire anything.
 * @param today The date of the latest backup, which isn't in `paths`.
 */
function expired(
  paths: readonly string[],
  days: number,
  today: string,
  second = paths.at(-1),
): readonly string[] {
  if (days === 0) return paths;
  const [kept, begun] = [new Set([second]), new Set<string>()];
  let nextDay = today;
  for (const path of paths.toReversed()) {
    const day = dayOf(path);
    if (day < nextDay) begun.add(nextDay);
    if (day !== nextDay && begun.size < days) kept.add(path);
    nextDay = day;
  }
  return paths.filter((path) => !kept.has(path));
}

export async function discardSpare({ folder }: Workspace): Promise<void> {
  const spare = join(folder, SPARE);
  if (isDirectory(spare)) await rescueForeignEntries(spare, FILES_LAYOUT);
  await discard(folder, spare);
}

/**
 * Saves an expiring generation's hard links for the next generation to reuse.
 * @param fileIds The latest backup's files. All others are deleted, because they may be erased inputs.
 */
async function saveAsSpare(directory: string, doomed: string, fileIds: readonly string[]): Promise<void> {
  const files = join(doomed, "files");
  if (!isDirectory(files) || existsSync(join(directory, SPARE))) return;
  await removeOtherFiles(files, fileIds);
  // Without hard links, the spare would only waste space.
  const sample = (await fileIdsIn(files)).find((name) =>
    [files, join(directory, "files")].every((parent) => isDirectory(join(parent, name))),
  );
  if (sample !== undefined && sharesParts(join(directory, "files", sample), join(files, sample)))
    await rename(files, join(directory, SPARE));
}

/**
 * Deletes the generations outside the retention period. Call it only after `latest` is published, so that a
 * failed backup never shortens the history.
 */
export async function expire(
  workspace: Workspace,
  days: number,
  latest: { readonly day: string; readonly file_ids: readonly string[] },
  previous: LastBackup | undefined,
): Promise<void> {
  const { folder, requireLease } = workspace;
  const generations = generationsIn(folder);
  const previousPath = previous && generationPath(folder, previous);
  const second = generations.find((path) => path === previousPath);
  // A spare that this run hasn't used may contain inputs that have since been erased.
  await discardSpare(workspace);
  for (const path of expired(generations, days, latest.day, second)) {
    requireLease();
    // Move other people's files out before the rename, because a later run deletes the renamed directory
    // without checking it.
    await rescueForeignEntries(path, BACKUP_LAYOUT);
    await discard(
      folder,
      path,
      days === 0 ? undefined : (doomed) => saveAsSpare(folder, doomed, latest.file_ids),
    );
  }
}

const markersIn = (directory: string): readonly string[] =>
  readdirSync(directory, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() && entry.name.startsWith(MARKER) ? entry.name : [],
  );

/** Finishes any eviction that has begun. Returns whether its space has been freed. */
async function settleEviction(directory: string): Promise<boolean> {
  for (const name of markersIn(directory)) {
    const marker = join(directory, name);
    for (const entry of readdirSync(marker)) await removeTree(join(marker, entry));
    if (freeBytes(directory) < Number(name.slice(MARKER.length))) return false;
    await removeTree(marker);
  }
  return true;
}

/** Deletes a generation that occupies `bytes`. Returns whether that space has been freed. */
async function evict(directory: string, generation: string, bytes: number): Promise<boolean> {
  // As in `expire`, move other people's files out before the rename.
  await rescueForeignEntries(generation, BACKUP_LAYOUT);
  const before = freeBytes(directory);
  // Wait for all of the space to be freed, but accept half after the timeout, because other programs may be
  // writing to the same disk.
  const enough = before + Math.ceil(bytes / 2);
  const expected = Math.max(enough, before + bytes - UNFREED_BYTES);
  // The marker is durable before anything is deleted, so a crash can't make the next run evict another
  // generation.
  await rename(generation, join(directory, `${MARKER}${enough}`));
  await flush(directory);
  await settleEviction(directory);
  const deadline = performance.now() + FREEING_TIMEOUT_MS;
  while (freeBytes(directory) < expected && performance.now() < deadline) await sleep(FREEING_POLL_MS);
  return settleEviction(directory);
}

/**
 * Deletes the eviction markers after a successful backup. The backup may have used the space that they are
 * waiting for, in which case it would never show up as free.
 */
export async function forgetEvictions({ folder }: Workspace): Promise<void> {
  for (const name of markersIn(folder)) await removeTree(join(folder, name));
}

/**
 * Evicts the oldest generations until `next` fits. Evicts nothing if deleting them all wouldn't be enough. If
 * `next` and `last` can't both fit, we skip keeping `last` as a generation, unless it must be held, in which
 * case we return "full".
 *
 * @param fate Whether `last` should be held, kept as a generation, or dropped.
 */
export async function evictFor(
  { folder, requireLease }: Workspace,
  next: Contents,
  last: LastBackup | undefined,
  fate: "hold" | "keep" | "drop",
): Promise<"fits" | "fits-without-last" | "full"> {
  const path = last && fate !== "drop" && (fate === "hold" ? heldPath : generationPath)(folder, last);
  let isFreed = await settleEviction(folder);
  const freedBy = deletionCounter();
  const candidates = generationsIn(folder).map((path) => ({ path, bytes: freedBy(path) }));
  const freeable = candidates.reduce((sum, { bytes }) => sum + bytes, 0);
  const forNext = bytesToSave(folder, next);
  const forLast = last && path && !existsSync(path) ? bytesToKeep(folder, last) : 0;
  const keepsLast = fits(folder, forNext + forLast - freeable);
  if (!keepsLast && (fate === "hold" || !fits(folder, forNext - freeable))) return "full";
  const needed = forNext + (keepsLast ? forLast : 0);
  for (const { path, bytes } of candidates) {
    if (fits(folder, needed)) break;
    if (!isFreed) {
      warn(
        "deleting a generation freed no disk space, so no more will be deleted. It may still be in the disk's snapshots or recycle bin",
      );
      return "full";
    }
    requireLease();
    isFreed = await evict(folder, path, bytes);
    warn(`the disk is nearly full, so ${path} was deleted to free space for the new backup`);
  }
  if (!keepsLast) warn("the disk is nearly full, so the previous backup won't be kept as a generation");
  return keepsLast ? "fits" : "fits-without-last";
}

/**
 * Replaces a file's damaged copies in earlier backups with the new download in the scratch directory. Because
 * of hard links, they share any damage with the latest backup.
 */
export async function repair({ folder, scratch }: Workspace, file: FileRecord): Promise<void> {
  for (const files of earlierIn(folder).map((path) => join(path, "files"))) {
    if (((await findDefect(files, file)) ?? "missing") === "missing") continue;
    for (const part of file.parts.keys()) {
      const partial = join(scratch, `${file.file_id}.repair`);
      await duplicate(partPath(scratch, file, part), partial);
      await rename(partial, partPath(files, file, part));
      // If both paths were links to the same file, the rename did nothing and left the temporary link behind.
      await rm(partial, { force: true });
    }
    await flush(join(files, file.file_id));
  }
}

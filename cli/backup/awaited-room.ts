/**
 * A share with snapshots or a recycle bin keeps the room of what is deleted. So a generation that gives way leaves its empty folder,
 * whose name says how much must be free before the next one does. Unlike a new file, a rename works on a full disk.
 */
import { readdirSync, statfsSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { removeTree } from "./file-copy.ts";
import { SCRATCH } from "./generations.ts";

const PREFIX = `${SCRATCH}-awaits-`;

function freeBytes(folder: string): number {
  const { bfree, bsize } = statfsSync(folder);
  return bfree * bsize;
}

const marksIn = (folder: string): readonly string[] =>
  readdirSync(folder, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() && entry.name.startsWith(PREFIX) ? entry.name : [],
  );

/** Ends an interrupted deletion. Returns whether the room of the last deletion is still not free. */
export async function settleDeletion(folder: string): Promise<boolean> {
  for (const name of marksIn(folder)) {
    const mark = join(folder, name);
    for (const entry of readdirSync(mark)) await removeTree(join(mark, entry));
    if (freeBytes(folder) < Number(name.slice(PREFIX.length))) return true;
    await removeTree(mark);
  }
  return false;
}

/** Deletes a generation of that many bytes. Returns whether its room is still not free. */
export async function giveWay(folder: string, generation: string, bytes: number): Promise<boolean> {
  // Half is enough, because others write to the disk too.
  await rename(generation, join(folder, `${PREFIX}${freeBytes(folder) + Math.ceil(bytes / 2)}`));
  await flush(folder);
  return settleDeletion(folder);
}

/** A backup that has succeeded may have taken the room. */
export async function stopAwaitingRoom(folder: string): Promise<void> {
  for (const name of marksIn(folder)) await removeTree(join(folder, name));
}

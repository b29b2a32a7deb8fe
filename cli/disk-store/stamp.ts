/**
 * Recognises the store that a host last used, however its disk is mounted. Another folder in its place would look empty, and tasks
 * would fail for their lost files. Each start writes a new stamp into the store and beside it, so an older copy is refused too.
 */

import { randomUUID } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { writeWhole } from "../../process/files/write-whole.ts";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import { unlessMissing } from "./folder.ts";

const inside = (folder: string): string => join(folder, ".stamp");
const beside = (folder: string): string => `${folder}.stamp`;

async function read(path: string): Promise<string> {
  const text = await readFile(path, "utf8")
    .catch(unlessMissing)
    .catch((error: unknown) => {
      throw new Problem(
        `${sentence(describeError(error, path))} The file store must belong to the user who runs Troika.`,
      );
    });
  return text ?? "";
}

async function write(path: string, text: string): Promise<void> {
  await writeWhole(new Map([[path, text]]));
  await flush(dirname(path));
}

/** @throws {Problem} */
export async function requireSameStore(folder: string): Promise<void> {
  const expected = await read(beside(folder));
  if (expected === "" || (await read(inside(folder))).includes(expected)) return;
  throw new Problem(
    `The file store ${folder} is not the one that this host last used. Check that its disk is mounted. If that disk is lost, delete ${beside(folder)} to continue without its files.`,
  );
}

/** The store also keeps the previous stamp, so the two files agree after a crash, or if a full disk takes only one of them. */
export async function renewStamp(folder: string): Promise<void> {
  const stamp = `${randomUUID()}\n`;
  try {
    await write(inside(folder), (await read(beside(folder))) + stamp);
    await write(beside(folder), stamp);
  } catch (error) {
    // A host with a full disk must start, so that files can be deleted.
    if (!["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}

export async function removeStamp(folder: string): Promise<void> {
  await rm(beside(folder), { force: true });
  await flush(dirname(folder));
  await rm(inside(folder), { force: true });
}

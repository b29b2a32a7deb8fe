/**
 * Verifies that a host's disk store is the one that it last used, regardless of how the disk is mounted. A
 * different directory would look empty, and tasks would fail with lost files.
 *
 * Each start writes a new random stamp both inside the store and next to it, so an outdated copy of the store
 * is rejected too.
 */

import { randomUUID } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import { unlessMissing } from "./objects.ts";

const innerStampPath = (directory: string): string => join(directory, ".stamp");
const outerStampPath = (directory: string): string => `${directory}.stamp`;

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
  await writeAtomically(new Map([[path, text]]));
  await flush(dirname(path));
}

/** Throws a {@link Problem} if the store doesn't contain the expected stamp. */
export async function requireSameStore(directory: string): Promise<void> {
  const expected = await read(outerStampPath(directory));
  if (expected === "" || (await read(innerStampPath(directory))).includes(expected)) return;
  throw new Problem(
    `The file store ${directory} is not the one that this host last used. Check that its disk is mounted. If that disk is lost, delete ${outerStampPath(directory)} to continue without its files.`,
  );
}

/**
 * Writes a new stamp to both files. The one inside the store also keeps the previous stamp, so they still
 * match if a crash or a full disk prevents the second write.
 */
export async function renewStamp(directory: string): Promise<void> {
  const stamp = `${randomUUID()}\n`;
  try {
    await write(innerStampPath(directory), (await read(outerStampPath(directory))) + stamp);
    await write(outerStampPath(directory), stamp);
  } catch (error) {
    // Ignore a full disk. The host has to start so that files can be deleted.
    if (!["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
  }
}

export async function removeStamp(directory: string): Promise<void> {
  await rm(outerStampPath(directory), { force: true });
  await flush(dirname(directory));
  await rm(innerStampPath(directory), { force: true });
}

/**
 * Persists a pool's learned addresses. Each set of configured addresses has its own file, so pools can share
 * a directory.
 */
import { createHash, randomUUID } from "node:crypto";
import { constants, mkdir, open, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import * as z from "zod";
import type { PoolLog } from "../../log.ts";

const BYTES_MAX = 64 * 1_024;

const learned = z.object({
  founding_id: z.string(),
  /** Each replica's client URLs, keyed by its name and peer address. */
  members: z.record(z.string(), z.array(z.string()).readonly()),
});
export type Learned = z.output<typeof learned>;

export interface AddressFile {
  /** Returns the saved addresses, or undefined if the file is missing or unusable. */
  read(): Promise<Learned | undefined>;
  /** Saves the addresses, or deletes the file if `value` is undefined. Never rejects. */
  write(value: Learned | undefined): Promise<void>;
}

async function readOwn(path: string): Promise<Learned> {
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stats = await file.stat();
    // Trust the file only if we own it and it isn't world-writable. It determines where we send the token,
    // and other users may have write access to its directory.
    if (process.getuid !== undefined && (stats.uid !== process.getuid() || (stats.mode & 0o002) !== 0))
      throw new Error("another user can change it");
    if (!stats.isFile() || stats.size > BYTES_MAX)
      throw new Error("it is too large, or isn't a regular file");
    return learned.parse(JSON.parse(await file.readFile("utf8")));
  } finally {
    await file.close();
  }
}

/**
 * Replaces a file atomically. Unlike `writeAtomically`, it doesn't preserve the old file's owner or follow a
 * symlink.
 */
async function replace(path: string, text: string): Promise<void> {
  const partial = `${path}.${randomUUID()}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  try {
    await writeFile(partial, text, { flag: "wx", mode: 0o600, flush: true });
    await rename(partial, path);
  } finally {
    await rm(partial, { force: true });
  }
}

export function openAddressFile(directory: string, configured: readonly string[], log: PoolLog): AddressFile {
  const hash = createHash("sha256").update(configured.toSorted().join()).digest("hex");
  const path = join(directory, `addresses-${hash.slice(0, 16)}.json`);
  let writing = Promise.resolve();
  let isFailing = false;

  async function write(value: Learned | undefined): Promise<void> {
    try {
      if (value === undefined) return await rm(path, { force: true });
      // Compare with the file itself, because another pool may have replaced it or a cleanup job may have
      // deleted it.
      const text = JSON.stringify(value);
      if (text !== JSON.stringify(await readOwn(path).catch(() => undefined))) await replace(path, text);
      isFailing = false;
    } catch (error) {
      if (!isFailing)
        log(
          "a restart would lose the learned addresses. Set SPOOL_DIR to a writable directory",
          { error: String(error) },
          "warn",
        );
      isFailing = true;
    }
  }

  return {
    read: () =>
      readOwn(path).catch((error: NodeJS.ErrnoException) => {
        const reason = error instanceof z.ZodError ? "its format isn't recognized" : error.message;
        if (error.code !== "ENOENT") log("ignoring the file of learned addresses", { path, reason }, "warn");
        return undefined;
      }),
    write(value) {
      writing = writing.then(() => write(value));
      return writing;
    },
  };
}

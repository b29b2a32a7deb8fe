/**
 * The cache's layout on disk, and the lifetime of this pool's private part of it.
 *
 *     files/<sha256>           a complete, verified file. The least recently used are evicted first.
 *     files/derived-*          computed from one of those files, and evicted before any of them
 *     parts/<sha256>.<pool>    a partial download. Any pool may resume one that hasn't changed for a while.
 *     held/<pool>/<sha256>     a hard link that pins a file while the pool uses it
 *     held/<pool>/proof-*      the directory of one attempt, which contains its private inputs
 */
import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { rm, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { THIS_PROCESS } from "../../process/proc.ts";
import { removeAfterExit } from "../../process/remove-after-exit.ts";
import { ignoreMissing, isDiskFull } from "../../process/system-error.ts";
import { evictToFit, removeStale, TOUCH_MS } from "./eviction.ts";
import { privateDirectory } from "./file-system.ts";

/**
 * The size of the test file that `probe` writes. It takes a full block, because a smaller file could be
 * stored in its inode and the write would succeed even on a full disk.
 */
const PROBE_BYTES = 4_096;

/**
 * The `held` directories of all open caches. They contain private inputs, so we remove them even on
 * `process.exit`, for example after a second Ctrl-C.
 */
const inUse = new Set<string>();
process.on("exit", () => {
  for (const held of inUse) {
    try {
      rmSync(held, { recursive: true, force: true, maxRetries: 3 });
    } catch {
      // Ignore the error. The next pool to open the cache removes stale directories.
    }
  }
});

export class CacheDirectory {
  /**
   * Identifies this pool. It is short because it is part of TMPDIR, and socket paths are limited to 107
   * bytes.
   */
  readonly owner = `${THIS_PROCESS}.${randomUUID().slice(0, 6)}`;
  readonly root: string;
  readonly files: string;
  readonly parts: string;
  /** This pool's private directory, `held/<pool>`. */
  readonly held: string;
  /** The paths of this pool's running downloads in `parts`. */
  readonly activeParts = new Set<string>();
  /** Touches `held` and `activeParts`, so that other pools don't consider them abandoned. */
  readonly #keepAlive: NodeJS.Timeout;
  /** Cancels the cleanup that removes `held` if this process is killed. */
  readonly #cancelRemoval: () => void;

  constructor(root: string) {
    this.root = root;
    this.files = join(root, "files");
    this.parts = join(root, "parts");
    this.held = join(root, "held", this.owner);
    inUse.add(this.held);
    this.#cancelRemoval = removeAfterExit(this.held);
    this.#keepAlive = setInterval(() => {
      for (const path of [this.held, ...this.activeParts]) void touch(path).catch(() => {});
      void removeStale(root).catch(() => {});
    }, TOUCH_MS);
    this.#keepAlive.unref();
  }

  /**
   * Creates the directories. This is done lazily, so that built-in circuits can be proved on a read-only
   * disk.
   */
  async create(): Promise<void> {
    for (const path of [this.files, this.parts, join(this.root, "held"), this.held])
      await privateDirectory(path);
    try {
      ignoreInGit(this.root, ["/files/", "/parts/", "/held/"]);
    } catch {
      // The .gitignore file is optional. Failing here on a full disk would keep the cache from evicting
      // files.
    }
  }

  /** Writes a test file, and returns an explanation for the operator if that fails. */
  async probe(): Promise<string | undefined> {
    const probe = join(this.held, `probe-${randomUUID()}`);
    try {
      await evictToFit(this.root, {
        url: this.root,
        bytes: PROBE_BYTES,
        promised: 0,
        bytes_max: Infinity,
      }).catch(() => {});
      await this.create();
      await writeFile(probe, Buffer.alloc(PROBE_BYTES));
      return undefined;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const state = isDiskFull(error)
        ? "is full. Free up space"
        : `isn't writable (${code}). Check its permissions`;
      return `The disk that holds ${this.root} ${state}, or set ARTIFACTS_DIR to another disk.`;
    } finally {
      await rm(probe, { force: true }).catch(() => {});
    }
  }

  /** Removes this pool's private directory once `downloads` have settled. */
  async close(downloads: Iterable<Promise<unknown>>): Promise<void> {
    clearInterval(this.#keepAlive);
    await Promise.allSettled(downloads);
    // If this fails, the next pool removes what is left.
    await rm(this.held, { recursive: true, force: true }).catch(() => {});
    inUse.delete(this.held);
    this.#cancelRemoval();
  }
}

/** Updates a file's timestamps, and returns false if it doesn't exist. */
export async function touch(path: string): Promise<boolean> {
  const now = new Date();
  return (await utimes(path, now, now).then(() => true, ignoreMissing)) ?? false;
}

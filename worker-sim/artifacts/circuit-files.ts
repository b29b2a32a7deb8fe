/**
 * Downloads each circuit file once, and stores it under its SHA-256.
 *
 * All pools on a machine can share these files without locks. A pool takes over a partial download by
 * renaming it, which only one pool can do. It pins each file that it uses with a hard link, so the file
 * remains available even if another pool deletes it.
 */
import { chmod, rename, rm, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { hasExited } from "../../process/proc.ts";
import { ignoreMissing } from "../../process/system-error.ts";
import { type CacheContext, POLL_MS } from "./cache-context.ts";
import { type CacheDirectory, touch } from "./cache-directory.ts";
import { isStale } from "./eviction.ts";
import { type Artifact, fetchFile, hashOf } from "./fetch-file.ts";
import { type Entry, entries, statOf } from "./file-system.ts";
import { hardLink } from "./links.ts";

/**
 * Verified files get this modification time, so that we can detect any later write. Setting it on a partial
 * download marks that download as abandoned.
 */
const EPOCH = new Date(0);

export class CircuitFileCache {
  readonly #context: CacheContext;
  /** The hashes of the files that this process has verified. */
  readonly #verified = new Set<string>();
  /** The unfinished calls to `take`, by hash. */
  readonly #inFlight = new Map<string, Promise<string>>();

  constructor(context: CacheContext) {
    this.#context = context;
  }

  get inFlight(): Iterable<Promise<string>> {
    return this.#inFlight.values();
  }

  take(artifact: Artifact): Promise<string> {
    return this.#inFlight.getOrInsertComputed(artifact.sha256, (sha256) =>
      this.#obtain(artifact).finally(() => this.#inFlight.delete(sha256)),
    );
  }

  async release(sha256: string): Promise<void> {
    await rm(join(this.#context.directory.held, sha256), { force: true });
  }

  /**
   * Returns the path of a pinned, intact copy. Tries this pool's own link, then the shared file, then a
   * download.
   */
  async #obtain(artifact: Artifact): Promise<string> {
    const { directory, signal } = this.#context;
    const { sha256 } = artifact;
    const path = join(directory.held, sha256);
    const file = join(directory.files, sha256);
    await directory.create();
    for (;;) {
      signal.throwIfAborted();
      if (await this.#isIntact(artifact)) return path;
      await rm(path, { force: true });
      if (await hardLink(file, path).then(() => true, ignoreMissing)) {
        if (await this.#isIntact(artifact)) return path;
        for (const changed of [path, file]) await rm(changed, { force: true });
      }
      const part = await claimPart(directory, sha256);
      if (part === undefined) {
        await sleep(POLL_MS, undefined, { signal });
        continue;
      }
      // Another pool may have finished its download since we checked for the file.
      if ((await statOf(file)) !== undefined) {
        await rm(part, { force: true });
        continue;
      }
      directory.activeParts.add(part);
      try {
        await this.#download(artifact, part);
        await hardLink(part, path);
        await rename(part, file);
        await chmod(path, 0o400);
        await utimes(path, new Date(), EPOCH);
        this.#verified.add(sha256);
        return path;
      } finally {
        await abandonPart(directory, part);
      }
    }
  }

  /** Checks this pool's pinned copy. A verified file is hashed again only if it has been modified since. */
  async #isIntact({ sha256, bytes }: Artifact): Promise<boolean> {
    const path = join(this.#context.directory.held, sha256);
    const found = await statOf(path);
    if (found === undefined) return false;
    if (found.size !== bytes) return false;
    if (!this.#verified.has(sha256) || found.mtimeMs !== EPOCH.getTime()) {
      this.#verified.delete(sha256);
      if ((await hashOf(path, this.#context.signal)).digest("hex") !== sha256) return false;
      this.#verified.add(sha256);
    }
    await utimes(path, new Date(), EPOCH);
    return true;
  }

  /**
   * Downloads a circuit file. Gives up quickly if the server is failing, because the callers of `take` retry.
   */
  async #download(artifact: Artifact, path: string): Promise<void> {
    const { claims, maxBytes, rules, store, signal } = this.#context;
    async function claimSpace(bytes: number): Promise<void> {
      const problem = await claims.claimAndEvict(path, { url: artifact.url, bytes, bytes_max: maxBytes });
      if (problem !== undefined) throw problem;
    }
    const options = { rules, store, signal, retry_for_ms: 0, makeRoom: claimSpace };
    await fetchFile(artifact, path, options).finally(() => claims.release(path));
  }
}

/**
 * Claims the right to download a file, and returns the path to write to. If there are abandoned partial
 * downloads, it resumes the largest one. Returns undefined while another pool is downloading the same file.
 */
async function claimPart(directory: CacheDirectory, sha256: string): Promise<string | undefined> {
  const { parts, owner } = directory;
  const own = join(parts, `${sha256}.${owner}`);
  const others = async () =>
    (await entries(parts)).filter(({ name, path }) => name.startsWith(`${sha256}.`) && path !== own);
  const found = await others();
  const isAbandoned = (part: Entry) => isStale(part) || hasExited(part.name.slice(sha256.length + 1));
  if (!found.every(isAbandoned)) return undefined;
  const [longest, ...spare] = found.sort((a, b) => b.size - a.size);
  if (longest === undefined) await writeFile(own, "", { flag: "a", mode: 0o600 });
  else if (
    !(await touch(longest.path)) ||
    !(await rename(longest.path, own).then(() => true, ignoreMissing))
  ) {
    return undefined;
  }
  for (const { path } of spare) await rm(path, { force: true });
  await touch(own);
  // Two pools can reach this point at the same time. If so, each sees the other's partial file, and both back
  // off.
  if ((await others()).every(isStale)) return own;
  await abandonPart(directory, own);
  await sleep(Math.random() * POLL_MS);
  return undefined;
}

/** Marks a partial download as abandoned, so that any pool can resume it immediately. */
async function abandonPart(directory: CacheDirectory, part: string): Promise<void> {
  directory.activeParts.delete(part);
  await utimes(part, EPOCH, EPOCH).catch(ignoreMissing);
}

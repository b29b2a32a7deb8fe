/**
 * Files of registered circuits, downloaded once and kept under the name of their SHA-256. All pools on a machine can
 * share the directory. There are no locks: a download has one owner because a rename has one winner, and a pool that
 * uses a file has a hard link to it, so no other pool can take it away.
 *
 *     files/<sha256>           complete and verified; removed when room is needed, the least recently used first
 *     files/derived-*          computed from one of those files; uses only spare space, and is removed before any of them
 *     parts/<sha256>.<pool>    a download; one that has not changed for a while was abandoned, and is resumed
 *     held/<pool>/<sha256>     hard links to the files that a pool uses
 *     held/<pool>/proof-*      the directory of one attempt, with its secret inputs
 */

import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { chmod, cp, mkdtemp, rename, rm, truncate, utimes, writeFile } from "node:fs/promises";
import { dirname, join, parse } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ignoreInGit } from "../../process/files/git-ignore.ts";
import { hasExited, THIS_PROCESS } from "../../process/proc.ts";
import { removeAfterExit } from "../../process/remove-after-exit.ts";
import { type Fetching, withMinimumSpeed } from "./minimum-speed.ts";
import { type Artifact, type FetchOptions, fetchFile, hashOf } from "./fetch-file.ts";
import type { DownloadRules } from "./hosts.ts";
import { hardLink } from "./links.ts";
import { ArtifactProblem, withName } from "./problem.ts";
import {
  DERIVED_PREFIX,
  diskBytes,
  type Entry,
  entries,
  fitsAsIs,
  isFull,
  isStale,
  makeRoom,
  type Need,
  privateDirectory,
  type Room,
  removeStale,
  roomIn,
  statOf,
  TOUCH_MS,
} from "./eviction.ts";
import type { Store } from "./stored.ts";
import { type Workspace, Workspaces } from "./workspaces.ts";

export type { Artifact };

type OnStall = FetchOptions["onStall"];

/** Keeps what a pool has computed from a file of a circuit. Any pool may delete such a file at any time. */
export interface DerivedStore {
  /** Returns the path for what is derived from the file at `source`, or undefined if that file did not come from this cache. */
  pathFor(source: string, format: number): string | undefined;
  /** Writes the file if there is spare disk space for it, and returns whether it did. Never rejects. */
  save(path: string, bytes: number, content: Iterable<Uint8Array>): Promise<boolean>;
}

export interface ArtifactCache {
  /** The directory for temporary files of this pool. It is removed when the pool ends, also after a crash. */
  readonly scratch: string;
  readonly store?: Store | undefined;
  readonly workspaces: Workspaces;
  readonly derived: DerivedStore;
  /**
   * The path of the file, which stays until it is released. Downloads the file where it is missing or was changed; calls
   * for the same file share one download. Rejects with `ArtifactProblem`.
   */
  take(artifact: Artifact): Promise<string>;
  release(sha256: string): Promise<void>;
  room(): Promise<Room>;
  /**
   * Gives `use` an empty private directory, and removes it afterwards. If the result names a file or folder as its `output`, that is
   * first moved to {@link scratch}.
   */
  attempt<Result extends object>(use: (directory: string) => Promise<Result>): Promise<Result>;
  /** Downloads an input to `path`, and keeps no copy. Rejects with an `AbortError` after `signal`. */
  place(artifact: Artifact, path: string, signal: AbortSignal, onStall?: OnStall): Promise<void>;
  /** Returns the reason if no attempt could write its files now. */
  diskProblem(): Promise<string | undefined>;
  /** Ends downloads, which can be resumed, and releases all files. */
  close(): Promise<void>;
}

export interface ArtifactCacheOptions {
  readonly directory: string;
  /** The limit for all files of circuits together. */
  readonly bytes_max: number;
  readonly rules: DownloadRules;
  readonly store?: Store | undefined;
}

const WAIT_MS = 300;
/** The probe fills a block, because file systems keep a smaller file in its inode even when they are full. */
const PROBE_BYTES = 4_096;
/** An attempt waits so long for a server that fails. Files of circuits are tried again by those who ask for them. */
const INPUT_RETRY_FOR_MS = 300_000;
/** The cache gives a verified file this time of change, so that any later write shows. */
const UNCHANGED = new Date(0);

/** The directories of open caches. `process.exit`, as after a second Ctrl-C, must not leave the inputs in them. */
const in_use = new Set<string>();
process.on("exit", () => {
  for (const held of in_use) {
    try {
      rmSync(held, { recursive: true, force: true, maxRetries: 3 });
    } catch {
      // The next pool tries again.
    }
  }
});

export async function openArtifactCache(options: ArtifactCacheOptions): Promise<ArtifactCache> {
  const { directory, bytes_max, rules, store } = options;
  // The name is short, because it is part of the commands' TMPDIR, and the path of a socket has at most 107 bytes.
  const owner = `${THIS_PROCESS}.${randomUUID().slice(0, 6)}`;
  const held = join(directory, "held", owner);
  in_use.add(held);
  const cancelRemoval = removeAfterExit(held);
  const over = new AbortController();
  /** This process has hashed these files, and they have not changed since. */
  const verified = new Set<string>();
  const taking = new Map<string, Promise<string>>();
  /** Downloads of this pool that must not look abandoned. */
  const own_parts = new Set<string>();
  /** The bytes that each download has yet to write, by path and in the order in which the downloads began. */
  const unwritten = new Map<string, number>();
  const workspaces = new Workspaces(directory);
  const files = join(directory, "files");
  const parts = join(directory, "parts");

  const touching = setInterval(() => {
    for (const path of [held, ...own_parts]) void touch(path).catch(() => {});
    void removeStale(directory).catch(() => {});
  }, TOUCH_MS);
  touching.unref();
  // A pool that ended together with its machine or container has left its inputs.
  await removeStale(directory).catch(() => {});

  /** The directories are made only when they are needed, so that a pool for the built-in circuits runs on a read-only disk. */
  async function makeDirectories(): Promise<void> {
    for (const needed of [files, parts, join(directory, "held"), held]) await privateDirectory(needed);
    try {
      ignoreInGit(directory, ["/files/", "/parts/", "/held/"]);
    } catch {
      // On a full disk, the cache must still be able to make room.
    }
  }

  /** Downloads that began earlier come first, so that two of them never wait for each other. */
  async function roomFor(
    path: string,
    need: Omit<Need, "promised">,
    reserved = 0,
  ): Promise<ArtifactProblem | undefined> {
    unwritten.set(path, need.bytes);
    let promised = reserved;
    for (const [other, bytes] of [...unwritten]) {
      if (other === path) break;
      promised += bytes;
    }
    return makeRoom(directory, { ...need, promised });
  }

  async function fetchCircuitFile(artifact: Artifact, path: string): Promise<void> {
    async function room(bytes: number): Promise<void> {
      const problem = await roomFor(path, { url: artifact.url, bytes, bytes_max });
      if (problem !== undefined) throw problem;
    }
    const how = { rules, store, signal: over.signal, retry_for_ms: 0, makeRoom: room };
    await fetchFile(artifact, path, how).finally(() => unwritten.delete(path));
  }

  /** An input that lacks room waits for the attempts ahead of its own. If it is the first, it takes the room of prefetched tasks. */
  async function fetchInput(artifact: Artifact, path: string, options: Fetching): Promise<void> {
    const { signal, onStall } = options;
    const own = workspaces.of(path);
    const input_bytes = own?.input_bytes ?? 0;
    /** Once the input is first in line it awaits no newcomers, because they may never stop coming. */
    let awaited: ReadonlySet<Workspace> | undefined;
    const ahead = () => workspaces.ahead(own).filter((other) => awaited?.has(other) ?? true);
    function wait(): Promise<void> {
      onStall?.("Waiting for earlier tasks to free up disk space for the input.", "room");
      return sleep(WAIT_MS, undefined, { signal });
    }
    async function room(bytes: number): Promise<void> {
      for (;;) {
        const is_first = workspaces.isFirst(own);
        awaited = is_first ? (awaited ?? new Set(workspaces.ahead(own))) : undefined;
        const others = ahead();
        const need = { url: artifact.url, bytes, bytes_max: Infinity };
        const problem = await roomFor(path, need, workspaces.reserved(others));
        // Only the first in line keeps its claim while it waits. Smaller inputs pass the others.
        if (problem !== undefined && !is_first) unwritten.delete(path);
        else if (own !== undefined) own.input_bytes = input_bytes + artifact.bytes;
        if (problem === undefined) return;
        if (bytes > (await diskBytes(directory))) throw problem;
        if (is_first && workspaces.evict(own)) await sleep(WAIT_MS, undefined, { signal });
        else if (others.length > 0) await wait();
        else throw problem;
      }
    }
    for (;;) {
      const others = ahead().length;
      try {
        return await fetchFile(artifact, path, { ...options, makeRoom: room });
      } catch (error) {
        if (others === 0 || !isFull(Object(error).cause)) throw error;
      }
      // A proof has written more than was expected, and it needs the room more.
      await truncate(path);
      while (ahead().length >= others) await wait();
    }
  }

  /** Whether the file that this pool holds has the right content. It is read again when anything about it changed. */
  async function isIntact({ sha256, bytes }: Artifact): Promise<boolean> {
    const path = join(held, sha256);
    const found = await statOf(path);
    if (found === undefined) return false;
    if (found.size !== bytes) return false;
    if (!verified.has(sha256) || found.mtimeMs !== UNCHANGED.getTime()) {
      verified.delete(sha256);
      if ((await hashOf(path, over.signal)).digest("hex") !== sha256) return false;
      verified.add(sha256);
    }
    await utimes(path, new Date(), UNCHANGED);
    return true;
  }

  /** Makes a hard link from `files` to this pool's own directory. */
  function pin(sha256: string): Promise<boolean> {
    return hardLink(join(files, sha256), join(held, sha256)).then(() => true, isMissing);
  }

  /** The part that this pool may write to, or undefined while another pool downloads the same file. */
  async function claimPart(sha256: string): Promise<string | undefined> {
    const own = join(parts, `${sha256}.${owner}`);
    const others = async () =>
      (await entries(parts)).filter(({ name, path }) => name.startsWith(`${sha256}.`) && path !== own);
    const found = await others();
    const isLeft = (part: Entry) => isStale(part) || hasExited(part.name.slice(sha256.length + 1));
    if (!found.every(isLeft)) return undefined;
    const [longest, ...spare] = found.sort((a, b) => b.size - a.size);
    if (longest === undefined) await writeFile(own, "", { flag: "a", mode: 0o600 });
    else if (!(await touch(longest.path)) || !(await rename(longest.path, own).then(() => true, isMissing))) {
      return undefined;
    }
    for (const { path } of spare) await rm(path, { force: true });
    await touch(own);
    // Two pools can come this far at the same time. Each sees the other's part then, and both step back.
    if ((await others()).every(isStale)) return own;
    await abandon(own);
    await sleep(Math.random() * WAIT_MS);
    return undefined;
  }

  /** Marks a part as abandoned, so that another download may resume it at once. */
  async function abandon(part: string): Promise<void> {
    own_parts.delete(part);
    await utimes(part, UNCHANGED, UNCHANGED).catch(isMissing);
  }

  async function obtain(artifact: Artifact): Promise<string> {
    const { sha256 } = artifact;
    const path = join(held, sha256);
    const file = join(files, sha256);
    await makeDirectories();
    for (;;) {
      over.signal.throwIfAborted();
      if (await isIntact(artifact)) return path;
      await rm(path, { force: true });
      if (await pin(sha256)) {
        if (await isIntact(artifact)) return path;
        for (const changed of [path, file]) await rm(changed, { force: true });
      }
      const part = await claimPart(sha256);
      if (part === undefined) {
        await sleep(WAIT_MS, undefined, { signal: over.signal });
        continue;
      }
      // Another pool may have finished its download since this one looked for the file.
      if ((await statOf(file)) !== undefined) {
        await rm(part, { force: true });
        continue;
      }
      own_parts.add(part);
      try {
        await fetchCircuitFile(artifact, part);
        await hardLink(part, path);
        await rename(part, file);
        await chmod(path, 0o400);
        await utimes(path, new Date(), UNCHANGED);
        verified.add(sha256);
        return path;
      } finally {
        await abandon(part);
      }
    }
  }

  async function saveDerived(path: string, bytes: number, content: Iterable<Uint8Array>): Promise<boolean> {
    const downloads = [...unwritten.values()].reduce((total, left) => total + left, 0);
    const promised = downloads + workspaces.reserved(workspaces.ahead(undefined));
    if (!(await fitsAsIs(directory, { bytes, promised, bytes_max }))) return false;
    // The pool's own directory is removed after a crash, so no partial file stays behind.
    const part = join(held, `${DERIVED_PREFIX}${randomUUID()}`);
    unwritten.set(part, bytes);
    try {
      await writeFile(part, content, { mode: 0o400, signal: over.signal });
      await rename(part, path);
      return true;
    } finally {
      unwritten.delete(part);
      await rm(part, { force: true });
    }
  }

  return {
    store,
    workspaces,
    derived: {
      pathFor: (source, format) =>
        dirname(source) === held
          ? join(files, `${DERIVED_PREFIX}${format}-${parse(source).name}`)
          : undefined,
      save: (...file) => saveDerived(...file).catch(() => false),
    },
    scratch: held,
    take(artifact) {
      const under_way = taking.get(artifact.sha256);
      if (under_way !== undefined) return under_way;
      const taken = obtain(artifact).finally(() => taking.delete(artifact.sha256));
      taking.set(artifact.sha256, taken);
      return taken;
    },
    async release(sha256) {
      await rm(join(held, sha256), { force: true });
    },
    room: () => roomIn(directory, bytes_max),
    async attempt(use) {
      await makeDirectories();
      const place = await mkdtemp(join(held, "proof-"));
      let has_result = false;
      try {
        const result = await workspaces.run(place, () => use(place));
        if (!("output" in result) || typeof result.output !== "string") return result;
        const output = join(held, `output-${randomUUID()}`);
        // A folder that a container has made belongs to another user, so this one cannot move it.
        const made = result.output;
        await rename(made, output).catch(() => cp(made, output, { recursive: true }));
        has_result = true;
        return { ...result, output };
      } finally {
        // A container can leave files that this user cannot remove. That must not cost the proof.
        await rm(place, { recursive: true, force: true, maxRetries: 3 }).catch(process.emitWarning);
        workspaces.removed(place, has_result);
      }
    },
    async place(artifact, path, signal, onStall) {
      await makeDirectories();
      await writeFile(path, "", { mode: 0o600 });
      const named = (message: string) => withName(message, parse(path).name, artifact);
      const stalled: typeof onStall =
        onStall && ((message, ...rest) => onStall(message && named(message), ...rest));
      const how = {
        rules,
        store,
        signal: AbortSignal.any([signal, over.signal]),
        retry_for_ms: INPUT_RETRY_FOR_MS,
        onStall: stalled,
      };
      try {
        await withMinimumSpeed(artifact, path, how, (watched) => fetchInput(artifact, path, watched));
      } catch (error) {
        if (error instanceof ArtifactProblem) error.message = named(error.message);
        throw error;
      } finally {
        unwritten.delete(path);
      }
    },
    async diskProblem() {
      const probe = join(held, `probe-${randomUUID()}`);
      try {
        await makeRoom(directory, {
          url: directory,
          bytes: PROBE_BYTES,
          promised: 0,
          bytes_max: Infinity,
        }).catch(() => {});
        await makeDirectories();
        await writeFile(probe, Buffer.alloc(PROBE_BYTES));
        return undefined;
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        const state = isFull(error)
          ? "is full. Free up space"
          : `isn't writable (${code}). Check its permissions`;
        return `The disk that holds ${directory} ${state}, or set ARTIFACTS_DIR to another disk.`;
      } finally {
        await rm(probe, { force: true }).catch(() => {});
      }
    },
    async close() {
      over.abort();
      clearInterval(touching);
      await Promise.allSettled(taking.values());
      // The next pool removes what is left.
      await rm(held, { recursive: true, force: true }).catch(() => {});
      in_use.delete(held);
      cancelRemoval();
    },
  };
}

function touch(path: string): Promise<boolean> {
  const now = new Date();
  return utimes(path, now, now).then(() => true, isMissing);
}

function isMissing(error: NodeJS.ErrnoException): false {
  if (error.code === "ENOENT") return false;
  throw error;
}

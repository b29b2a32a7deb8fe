/**
 * The spool keeps each result on disk from the end of its proof until the cluster has accepted or refused it, so that a crash loses no proof.
 * Pools can share the directory without locks, because delivering a result twice does no harm.
 *
 *     <name>.json      the result, complete or absent. It has no input
 *     <name>.output    its file or folder, if it has one; written first
 */
import { createHash } from "node:crypto";
import {
  chmod,
  copyFile,
  link,
  mkdir,
  readFile,
  rename,
  rm,
  stat,
  utimes,
  writeFile,
} from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as z from "zod";
import { flush } from "../../../process/files/flush.ts";
import { backoff } from "../../../src/client/backoff.ts";
import { encodeBody } from "../../../src/client/encode.ts";
import { type Entry, entries } from "../../artifacts/eviction.ts";
import { namesIn } from "../../results/tar.ts";
import type { PoolLog } from "../../log.ts";

/** Results that no pool delivers, such as damaged ones and those for other clusters, are deleted after this time. */
export const KEPT_MS = 30 * 24 * 3_600_000;
/** A file of a result whose `.json` is missing counts as left over from a crash once it has not changed for this long. */
const ABANDONED_MS = 600_000;
const RETRY_MS_MAX = 30_000;
const OWN_FILE = /^[0-9a-f]{32}\.(?:json|output|partial)$/;

const stored = z.object({
  urls: z.array(z.string()),
  worker_id: z.string(),
  lease_id: z.string(),
  task_id: z.string(),
  /** Identifies the cluster that granted the lease. Older clusters do not send it. */
  founding_id: z.string().optional(),
  proof: z.unknown(),
  public_inputs: z.array(z.unknown()).readonly(),
  duration_ms: z.number(),
  calculator: z.string().optional(),
  /** Path of a result that is a file or a folder. */
  output: z.string().optional(),
});
export type Finished = Readonly<Omit<z.output<typeof stored>, "urls">>;

export interface Left extends Finished {
  /** The pool that wrote the result used none of this pool's cluster addresses, so the result may belong to another cluster. */
  readonly foreign: boolean;
}

export interface Kept extends Finished {
  /**
   * Set if the cluster was restored from a backup that lacked this result's lease: the time at which that import ended, by `performance.now()`.
   * An idle pool postpones its exit for a while after that, because it could deliver the result if it got the task again.
   */
  readonly imported_at?: number | undefined;
}

/** The delivery of a result from disk. Either an earlier run left the result, or this run kept it while the cluster was being restored. */
export interface Redelivery {
  readonly result: Left;
  /** Resolves when the delivery has ended, with true if it has completed the task. */
  readonly completed: Promise<boolean>;
}

export interface Spool {
  /**
   * Writes a result durably, and moves its file `output` into the spool. If the disk fails, the call logs a warning and resolves anyway.
   * The write is then retried in the background, until `remove` is called or `signal` is aborted.
   */
  put(result: Finished, signal?: AbortSignal): Promise<Finished>;
  /** Whether a result that was passed to `put` is on disk now. It is false while the write is being retried. */
  isWritten(result: Finished): boolean;
  /**
   * The results whose lease the cluster does not know since it was restored from a backup, by task id. If the pool gets such a task again, it
   * delivers this result instead of proving.
   */
  readonly kept: Map<string, Kept>;
  /**
   * The deliveries of results from disk that are in progress, by task id. If the pool gets such a task again, it waits for that delivery
   * instead of proving.
   */
  readonly redeliveries: Map<string, Redelivery>;
  /** Retries all failed writes at once. The pool calls it at shutdown, because it could otherwise exit during their backoff. */
  retryNow(): void;
  remove(result: Finished): Promise<void>;
  /** Yields the undelivered results that are on disk now, oldest first. */
  left(): AsyncIterable<Left>;
  removeOld(): Promise<void>;
  /** Removes the files that a crash left half written. It runs at once, and repeats until `signal` is aborted. */
  sweep(signal: AbortSignal): Promise<void>;
}

/** @param urls the addresses of the cluster */
export function openSpool(directory: string, urls: readonly string[], log: PoolLog): Spool {
  // The file name is a hash of the lease id, because the id is secret, and comes from the network, so it is not safe as a path.
  const pathOf = ({ lease_id }: Finished, ending: "json" | "output" | "partial"): string =>
    join(directory, `${createHash("sha256").update(lease_id).digest("hex").slice(0, 32)}.${ending}`);
  let failing = false;
  let pauses = new AbortController();
  /** For each lease whose result could not be written, a function that stops the retries and waits for the current one to end. */
  const retrying = new Map<string, () => Promise<void>>();
  const unwritten = new Set<string>();

  function warn(error: NodeJS.ErrnoException): undefined {
    if (error.code !== "ENOENT" && !failing) log("spool error", { error: error.message }, "warn");
  }

  async function files(): Promise<readonly Entry[]> {
    const found = (await entries(directory, OWN_FILE).catch(warn)) ?? [];
    return found.sort((a, b) => a.mtimeMs - b.mtimeMs);
  }

  async function read(path: string): Promise<Left> {
    const text = await readFile(path, "utf8");
    try {
      const { urls: theirs, ...result } = stored.parse(JSON.parse(text));
      const foreign = !theirs.some((url) => urls.includes(url));
      return { ...result, foreign, output: result.output && pathOf(result, "output") };
    } catch {
      throw new Error(`${path} isn't a spooled result`);
    }
  }

  async function discard(...paths: readonly (string | undefined)[]): Promise<void> {
    for (const path of paths)
      if (path !== undefined) await rm(path, { force: true, recursive: true }).catch(warn);
  }

  /** Writes a result atomically, and returns undefined if that fails. The original `output` file stays, because an upload may be reading it. */
  async function write(given: Finished): Promise<Finished | undefined> {
    const [partial, output] = [pathOf(given, "partial"), pathOf(given, "output")];
    const result = given.output === undefined ? given : { ...given, output };
    try {
      // An existing directory keeps its mode: SPOOL_DIR may be one that others use too.
      await mkdir(directory, { recursive: true, mode: 0o700 });
      if (given.output !== undefined) await preserve(given.output, output);
      await writeFile(partial, encodeBody({ urls, ...result }), { mode: 0o600 });
      await flush(partial);
      await rename(partial, pathOf(result, "json"));
      // Not every file system can flush a directory.
      await flush(directory).catch(() => {});
      failing = false;
      unwritten.delete(given.lease_id);
      return result;
    } catch (error) {
      if (!failing)
        log(
          "results are not spooled, so a restart would lose them. Set SPOOL_DIR to a writable directory",
          { error: String(error) },
          "warn",
        );
      failing = true;
      unwritten.add(given.lease_id);
      await discard(partial, output);
      return undefined;
    }
  }

  async function retry(result: Finished, signal: AbortSignal): Promise<void> {
    let failures = 0;
    do {
      const pause_ms = backoff(failures++, { max_ms: RETRY_MS_MAX });
      await sleep(pause_ms, undefined, { signal: AbortSignal.any([signal, pauses.signal]) }).catch(() => {});
    } while (!signal.aborted && (await write(result)) === undefined);
  }

  async function removeAbandoned(): Promise<void> {
    const found = await files();
    const names = new Set(found.map(({ name }) => name));
    for (const { name, path, mtimeMs } of found)
      if (!names.has(name.replace(/\w+$/, "json")) && Date.now() - mtimeMs > ABANDONED_MS)
        await discard(path);
  }

  return {
    async put(given, signal) {
      const result = await write(given);
      if (result !== undefined) {
        await discard(given.output);
        return result;
      }
      const removed = new AbortController();
      const retried = retry(given, signal ? AbortSignal.any([signal, removed.signal]) : removed.signal);
      retrying.set(given.lease_id, () => {
        removed.abort();
        return retried;
      });
      return given;
    },
    isWritten: ({ lease_id }) => !unwritten.has(lease_id),
    kept: new Map(),
    redeliveries: new Map(),
    retryNow() {
      pauses.abort();
      pauses = new AbortController();
    },
    async remove(result) {
      await retrying.get(result.lease_id)?.();
      retrying.delete(result.lease_id);
      unwritten.delete(result.lease_id);
      const output = result.output === undefined ? [] : [result.output, pathOf(result, "output")];
      await discard(pathOf(result, "json"), pathOf(result, "partial"), ...output);
    },
    sweep(signal) {
      const timer = setInterval(removeAbandoned, ABANDONED_MS).unref();
      signal.addEventListener("abort", () => clearInterval(timer));
      return removeAbandoned();
    },
    async *left() {
      for (const { path } of await files()) {
        const result = path.endsWith(".json") ? await read(path).catch(warn) : undefined;
        if (result !== undefined) yield result;
      }
    },
    async removeOld() {
      for (const { path, mtimeMs } of await files()) if (Date.now() - mtimeMs > KEPT_MS) await discard(path);
    },
  };
}

/** Makes a durable copy of a file or a folder. It uses hard links where it can, because they need no disk space. */
async function preserve(from: string, to: string): Promise<void> {
  if (!(await stat(from)).isDirectory()) {
    // A hard link shares the modification time of its file. The file is touched first, so that `removeAbandoned` does not take the new link for
    // an old leftover and delete it.
    await utimes(from, new Date(), new Date())
      .then(() => link(from, to))
      .catch(() => copyFile(from, to));
    await chmod(to, 0o600).catch(() => {});
    return flush(to);
  }
  const folders: string[] = [];
  for (const name of ["", ...(await namesIn(from))]) {
    const [source, target] = [join(from, name), join(to, name)];
    if ((await stat(source)).isDirectory()) {
      await mkdir(target, { mode: 0o700 });
      folders.push(target);
      continue;
    }
    await link(source, target).catch(() => copyFile(source, target));
    // The top folder is touched after each file, because `removeAbandoned` deletes it if its modification time is old, and a change in a
    // subfolder does not update that time.
    await utimes(to, new Date(), new Date());
    await flush(target);
  }
  for (const folder of folders) await flush(folder).catch(() => {});
}

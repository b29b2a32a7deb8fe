/**
 * The spool stores each result on disk until the cluster accepts or rejects it, so that a crash doesn't lose
 * a finished proof. Pools can share the directory without locks, because delivering a result twice is
 * harmless.
 *
 *     <name>.json      the result, written atomically. It doesn't include the task's input.
 *     <name>.output    the result's file or directory, if any. It is written first.
 *
 * The JSON starts with a checksum of its other fields, which include the hash of the output. Results from
 * release 0.11.0 and earlier have neither, and those releases ignore both. Hashing can take minutes, so we
 * write the JSON without the hash first. A crash in between leaves a result that is delivered unchecked.
 */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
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
import { type Entry, entries } from "../../artifacts/file-system.ts";
import type { PoolLog } from "../../log.ts";
import { namesIn } from "../../results/tar.ts";
import { contentOf, DAMAGED_LOG } from "./result-content.ts";

/**
 * Results that no pool delivers, such as unreadable ones and those for other clusters, are deleted after this
 * time.
 */
export const SPOOL_RETENTION_MS = 30 * 24 * 3_600_000;
/**
 * A file without a matching `.json` is treated as a leftover from a crash once it has been unchanged for this
 * long.
 */
const ABANDONED_MS = 600_000;
const RETRY_MS_MAX = 30_000;
const OWN_FILE = /^[0-9a-f]{32}\.(?:json|output|partial)$/;
const CHECKSUM_FIELD = '{"checksum":"';

const stored = z.object({
  urls: z.array(z.string()),
  worker_id: z.string(),
  lease_id: z.string(),
  task_id: z.string(),
  /** Identifies the cluster that granted the lease. Entries from older releases have none. */
  founding_id: z.string().optional(),
  proof: z.unknown(),
  public_inputs: z.array(z.unknown()).readonly(),
  duration_ms: z.number(),
  calculator: z.string().optional(),
  /** The result's path, if it is a file or directory. */
  output: z.string().optional(),
  /** The hash and size that `output` had when it was spooled. */
  content: z.object({ sha256: z.string(), bytes: z.number() }).optional(),
  /** For a task with parents, the hash of each result that the proof used. */
  parents: z.record(z.string(), z.string()).optional(),
});
export type FinishedProof = Readonly<Omit<z.output<typeof stored>, "urls">>;

export interface SpooledResult extends FinishedProof {
  /**
   * Whether the result may belong to another cluster, because the pool that wrote it had no cluster address
   * in common with ours.
   */
  readonly foreign: boolean;
}

export interface RetainedResult extends FinishedProof {
  /**
   * When the restored cluster finished importing its backup, as a `performance.now()` timestamp. Set only if
   * the backup didn't contain this result's lease. An idle pool delays its exit for a while after the import,
   * in case it is assigned the task again.
   */
  readonly imported_at?: number | undefined;
}

/**
 * The delivery of a result from disk. Either an earlier run left the result, or this run kept it while the
 * cluster was being restored.
 */
export interface Redelivery {
  readonly result: SpooledResult;
  /** Resolves to whether the delivery completed the task. */
  readonly completed: Promise<boolean>;
}

export interface Spool {
  /**
   * Durably writes a result, moves its `output` file into the spool, and then adds that file's hash. If the
   * write fails, this logs a warning and resolves anyway. The write is then retried in the background until
   * `remove` is called or `signal` is aborted.
   *
   * @param onHashing Called after the first write, because the hash of a large file can take minutes.
   */
  put(result: FinishedProof, signal?: AbortSignal, onHashing?: () => void): Promise<FinishedProof>;
  /**
   * Whether a result that was passed to `put` is on disk now. It is false while the write is being retried.
   */
  isWritten(result: FinishedProof): boolean;
  /**
   * Results whose lease is unknown to a restored cluster, by task ID. If the pool receives such a task again,
   * it delivers this result instead of proving it again.
   */
  readonly kept: Map<string, RetainedResult>;
  /**
   * In-flight deliveries of spooled results, by task ID. If the pool receives such a task again, it waits for
   * that delivery instead of proving it again.
   */
  readonly redeliveries: Map<string, Redelivery>;
  /**
   * Retries all failed writes immediately. The pool calls this at shutdown, because it could otherwise exit
   * during their backoff.
   */
  retryNow(): void;
  remove(result: FinishedProof): Promise<void>;
  /**
   * Yields the undelivered results that are on disk now, oldest first. Deletes those that fail their
   * checksum.
   */
  left(): AsyncIterable<SpooledResult>;
  removeOld(): Promise<void>;
  /** Removes partial files left by a crash, immediately and then periodically until `signal` is aborted. */
  sweep(signal: AbortSignal): Promise<void>;
}

/**
 * Opens the spool in `directory`. The cluster's `urls` are saved with each result, so that we can recognize
 * results that may belong to another cluster.
 */
export function openSpool(directory: string, urls: readonly string[], log: PoolLog): Spool {
  // Hash the lease ID for the file name. The ID is secret, and it comes from the network, so it isn't safe to
  // use in a path.
  const pathOf = ({ lease_id }: FinishedProof, extension: "json" | "output" | "partial"): string =>
    join(directory, `${createHash("sha256").update(lease_id).digest("hex").slice(0, 32)}.${extension}`);
  let failing = false;
  let pauses = new AbortController();
  /**
   * The background retries of failed writes, by lease ID. Each value is a function that stops the retries and
   * waits for any write in progress.
   */
  const retrying = new Map<string, () => Promise<void>>();
  const unwritten = new Set<string>();

  function warn(error: NodeJS.ErrnoException): undefined {
    if (error.code !== "ENOENT" && !failing) log("spool error", { error: error.message }, "warn");
  }

  async function files(): Promise<readonly Entry[]> {
    const found = (await entries(directory, OWN_FILE).catch(warn)) ?? [];
    return found.sort((a, b) => a.mtimeMs - b.mtimeMs);
  }

  async function read(path: string): Promise<SpooledResult | undefined> {
    const text = await readFile(path, "utf8");
    if (text.startsWith(CHECKSUM_FIELD) && text !== withChecksum(`{${text.slice(text.indexOf(",") + 1)}`)) {
      log(DAMAGED_LOG, { path }, "error");
      await discard(path, path.replace(/json$/, "output"));
      return undefined;
    }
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

  async function writeRecord(result: FinishedProof): Promise<void> {
    const partial = pathOf(result, "partial");
    await writeFile(partial, withChecksum(encodeBody({ urls, ...result })), { mode: 0o600 });
    await flush(partial);
    await rename(partial, pathOf(result, "json"));
    // Not every file system can flush a directory.
    await flush(directory).catch(() => {});
  }

  /** Adds the hash to a written result, unless another pool has delivered it. A failure keeps the old record. */
  async function recordHash(written: FinishedProof, { content }: FinishedProof): Promise<void> {
    if (content === undefined || written.content !== undefined || !existsSync(pathOf(written, "json")))
      return;
    await writeRecord({ ...written, content }).catch(warn);
  }

  /**
   * Writes a result atomically, and returns undefined on failure. It leaves the original `output` file in
   * place, because an upload may be reading it.
   */
  async function write(given: FinishedProof): Promise<FinishedProof | undefined> {
    const [partial, output] = [pathOf(given, "partial"), pathOf(given, "output")];
    try {
      // Don't change the permissions of an existing directory, because SPOOL_DIR may be shared.
      await mkdir(directory, { recursive: true, mode: 0o700 });
      if (given.output !== undefined) await preserve(given.output, output);
      const result = given.output === undefined ? given : { ...given, output };
      await writeRecord(result);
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

  /** Retries a failed write. It records the hash from `hashing`, because the output may have changed since. */
  async function retry(
    given: FinishedProof,
    hashing: Promise<FinishedProof>,
    signal: AbortSignal,
  ): Promise<void> {
    let result = given;
    void hashing.then((hashed) => {
      result = hashed;
    });
    for (let failures = 0; ; failures++) {
      const pauseMs = backoff(failures, { max_ms: RETRY_MS_MAX });
      await sleep(pauseMs, undefined, { signal: AbortSignal.any([signal, pauses.signal]) }).catch(() => {});
      if (signal.aborted) return;
      const written = await write(result);
      if (written !== undefined) return recordHash(written, await hashing);
    }
  }

  async function removeAbandoned(): Promise<void> {
    const found = await files();
    const names = new Set(found.map(({ name }) => name));
    for (const { name, path, mtimeMs } of found)
      if (!names.has(name.replace(/\w+$/, "json")) && Date.now() - mtimeMs > ABANDONED_MS)
        await discard(path);
  }

  return {
    async put(given, signal, onHashing) {
      const written = await write(given);
      onHashing?.();
      if (written !== undefined) {
        await discard(given.output);
        const hashed = await withHash(written);
        await recordHash(written, hashed);
        return hashed;
      }
      // The result now waits in its original place, where it can be damaged too.
      const hashing = withHash(given);
      const removed = new AbortController();
      const stopped = signal ? AbortSignal.any([signal, removed.signal]) : removed.signal;
      const retried = retry(given, hashing, stopped);
      retrying.set(given.lease_id, () => {
        removed.abort();
        return retried;
      });
      return hashing;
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
      for (const { path, mtimeMs } of await files())
        if (Date.now() - mtimeMs > SPOOL_RETENTION_MS) await discard(path);
    },
  };
}

/** Whether the spool still lists this output. A pool that delivers a result deletes its `.json` first. */
export function isUndelivered(output: string): boolean {
  return output.endsWith(".output") && existsSync(output.replace(/output$/, "json"));
}

/** Inserts the SHA-256 of a JSON object's text as its first field. */
function withChecksum(json: string): string {
  return `${CHECKSUM_FIELD}${createHash("sha256").update(json).digest("hex")}",${json.slice(1)}`;
}

/** Adds the hash of a result's output. If that can't be read, the upload reports the error. */
async function withHash(result: FinishedProof): Promise<FinishedProof> {
  const content = result.output && (await contentOf(result.output).catch(() => undefined));
  return content ? { ...result, content } : result;
}

/**
 * Makes a durable copy of a file or directory. It uses hard links where possible, because they take no extra
 * space.
 */
async function preserve(from: string, to: string): Promise<void> {
  if (!(await stat(from)).isDirectory()) {
    // A hard link shares the original's modification time. Touch the file first, so that `removeAbandoned`
    // doesn't mistake the new link for an old leftover.
    await utimes(from, new Date(), new Date())
      .then(() => link(from, to))
      .catch(() => copyFile(from, to));
    await chmod(to, 0o600).catch(() => {});
    return flush(to);
  }
  const directories: string[] = [];
  for (const name of ["", ...(await namesIn(from))]) {
    const [source, target] = [join(from, name), join(to, name)];
    if ((await stat(source)).isDirectory()) {
      await mkdir(target, { mode: 0o700 });
      directories.push(target);
      continue;
    }
    await link(source, target).catch(() => copyFile(source, target));
    // Touch the top directory after each file, so that `removeAbandoned` doesn't delete it. Writes to
    // subdirectories don't update its modification time.
    await utimes(to, new Date(), new Date());
    await flush(target);
  }
  for (const directory of directories) await flush(directory).catch(() => {});
}

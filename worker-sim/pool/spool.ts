/**
 * Results on disk, from the end of their proof until the coordinator has answered. Pools can share the directory without locks,
 * because a result may be delivered twice.
 *
 *     <name>.json      the result, complete or absent. It has no input
 *     <name>.output    its file, if it has one; written first
 */
import { createHash } from "node:crypto";
import { chmod, copyFile, mkdir, open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { encodeBody } from "../../src/client/encode.ts";
import { type Entry, entries } from "../artifacts/room.ts";
import type { PoolLog } from "./log.ts";

/** For what no pool delivers: results for other clusters, and what a crash left half written. */
const KEPT_MS = 30 * 24 * 3_600_000;
const OWN_FILE = /^[0-9a-f]{32}\.(?:json|output|partial)$/;

const stored = z.object({
  urls: z.array(z.string()),
  worker_id: z.string(),
  lease_id: z.string(),
  task_id: z.string(),
  proof: z.unknown(),
  public_inputs: z.array(z.unknown()).readonly(),
  duration_ms: z.number(),
  /** Path of a result that is a file. */
  output: z.string().optional(),
});
export type Finished = Readonly<Omit<z.output<typeof stored>, "urls">>;

export interface Left extends Finished {
  /** Its pool knew none of this pool's addresses, so it may be for another cluster. */
  readonly foreign: boolean;
}

export interface Spool {
  /** Takes over the file `output`. Resolves when all would survive a power failure, or after a warning if the disk fails. */
  put(result: Finished): Promise<Finished>;
  remove(result: Finished): Promise<void>;
  /** The results that are there now, oldest first. */
  left(): AsyncIterable<Left>;
  removeOld(): Promise<void>;
}

/** @param urls of the cluster */
export function openSpool(directory: string, urls: readonly string[], log: PoolLog): Spool {
  // Lease ids are secret, and come from outside.
  const pathOf = ({ lease_id }: Finished, ending: "json" | "output" | "partial"): string =>
    join(directory, `${createHash("sha256").update(lease_id).digest("hex").slice(0, 32)}.${ending}`);
  let failing = false;

  function warn(error: NodeJS.ErrnoException): undefined {
    if (error.code !== "ENOENT" && !failing) log("the spool has a problem", { error: error.message }, "warn");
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
      throw new Error(`${path} is not a result`);
    }
  }

  return {
    async put(given) {
      let result = given;
      try {
        // An existing directory keeps its mode: SPOOL_DIR may be one that others use too.
        await mkdir(directory, { recursive: true, mode: 0o700 });
        if (given.output !== undefined) {
          const output = pathOf(given, "output");
          await move(given.output, output);
          result = { ...given, output };
          await chmod(output, 0o600).catch(() => {});
          await flush(output);
        }
        const partial = pathOf(result, "partial");
        await writeFile(partial, encodeBody({ urls, ...result }, false), { mode: 0o600 });
        await flush(partial);
        await rename(partial, pathOf(result, "json"));
        await flush(directory);
        failing = false;
      } catch (error) {
        if (!failing)
          log(
            "results are not spooled, so a restart would lose them: set SPOOL_DIR",
            { error: String(error) },
            "warn",
          );
        failing = true;
      }
      return result;
    },
    async remove(result) {
      const output = result.output === undefined ? [] : [result.output, pathOf(result, "output")];
      for (const path of [pathOf(result, "json"), pathOf(result, "partial"), ...output])
        await rm(path, { force: true }).catch(warn);
    },
    async *left() {
      for (const { path } of await files()) {
        const result = path.endsWith(".json") ? await read(path).catch(warn) : undefined;
        if (result !== undefined) yield result;
      }
    },
    async removeOld() {
      for (const { path, mtimeMs } of await files())
        if (Date.now() - mtimeMs > KEPT_MS) await rm(path).catch(warn);
    },
  };
}

async function move(from: string, to: string): Promise<void> {
  try {
    await rename(from, to);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EXDEV") throw error;
    await copyFile(from, to);
    await rm(from);
  }
}

async function flush(path: string): Promise<void> {
  const file = await open(path);
  await file.sync().finally(() => file.close());
}

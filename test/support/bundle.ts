/** Modules as one file each, as they would be deployed or loaded by a page. */

import { mkdtemp, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Format } from "esbuild";
import { buildWorker, bundling } from "../../cli/worker/build-worker.ts";
import { readBundle, type WorkerBundle } from "../../testing/bundle.ts";
import { faultPlugins } from "../mutation/bundled.ts";
import { BUNDLES } from "./bundles.ts";

const WORKER = new URL("../../src/worker.ts", import.meta.url);

export type { WorkerBundle };

const workers = new Map<string, Promise<WorkerBundle>>();

/**
 * The Worker, or one made around it: built once per process. Where a run of tests has a directory for it, the Worker is
 * built once in all of its processes.
 */
export function bundleWorker(entry: URL = WORKER): Promise<WorkerBundle> {
  const path = fileURLToPath(entry);
  const known = workers.get(path) ?? bundledWorker(path);
  workers.set(path, known);
  return known;
}

async function bundledWorker(entry: string): Promise<WorkerBundle> {
  const shared = entry === fileURLToPath(WORKER) ? process.env[BUNDLES] : undefined;
  const made =
    shared === undefined ? undefined : await readBundle(join(shared, "worker")).catch(() => undefined);
  if (made !== undefined) return made;
  const scratch = await mkdtemp(join(shared ?? tmpdir(), "troika-bundle-"));
  try {
    const outdir = join(scratch, "worker");
    await buildWorker(entry, outdir, [], faultPlugins());
    const bundle = await readBundle(outdir);
    // A rename is atomic. If another process has already written the file, that file stays.
    if (shared !== undefined) await rename(outdir, join(shared, "worker")).catch(() => undefined);
    return bundle;
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** `iife` is for a page: what the module exports becomes the global `bundled`. */
export async function bundle(entry: URL, format: Format): Promise<string> {
  const { outputFiles } = await build({
    ...bundling(format),
    entryPoints: [fileURLToPath(entry)],
    write: false,
    ...(format === "iife" && { globalName: "bundled" }),
  });
  const [file] = outputFiles;
  if (!file) throw new Error(`esbuild made no output for ${entry}`);
  return file.text;
}

/** Bundles modules for tests, as they would be deployed or loaded in a browser. */

import { hash } from "node:crypto";
import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Format, type Plugin } from "esbuild";
import { buildWorker, bundling } from "../../cli/worker/build-worker.ts";
import { readBundle, type WorkerBundle } from "../../testing/bundle.ts";
import { faultPlugins } from "../mutation/bundled.ts";
import { BUNDLES } from "./bundles.ts";

const WORKER = new URL("../../src/worker.ts", import.meta.url);
/** The Worker under Cloudflare's clock. With `CLOCK=cloudflare`, it replaces the plain Worker in every bundle. */
export const CLOUDFLARE_CLOCK_WORKER = new URL("cloudflare-clock-worker.ts", import.meta.url);

export type { WorkerBundle };

/**
 * Strips comments and whitespace, which cuts workerd's startup CPU time by a sixth. Benchmarks skip this, so
 * that they measure the code that users run.
 */
const compact: Plugin = {
  name: "compact",
  setup: ({ initialOptions }) => void Object.assign(initialOptions, { minifyWhitespace: true }),
};

const cloudflareClock: Plugin = {
  name: "cloudflare-clock",
  setup(building) {
    const wrapper = fileURLToPath(CLOUDFLARE_CLOCK_WORKER);
    // A host's entry point imports "./worker.ts", so it keeps the real clock.
    building.onResolve({ filter: /\/src\/worker\.ts$/ }, ({ path, importer, resolveDir }) =>
      resolve(resolveDir, path) === fileURLToPath(WORKER) && importer !== wrapper
        ? { path: wrapper }
        : undefined,
    );
  },
};

const workers = new Map<string, Promise<WorkerBundle>>();

/**
 * Bundles the Worker, or a test wrapper around it, and caches the result for this process. If the test run
 * has a shared bundle directory, its processes also share the build. Mutation tests bypass that directory,
 * because they inject a fault into the bundle.
 */
export function bundleWorker(entry: URL = WORKER): Promise<WorkerBundle> {
  const path = fileURLToPath(entry);
  const clock = process.env.CLOCK === "cloudflare" ? [cloudflareClock] : [];
  const key = [path, ...clock.map(({ name }) => name)].join(" ");
  const known = workers.get(key) ?? bundledWorker(path, clock, key);
  workers.set(key, known);
  return known;
}

async function bundledWorker(entry: string, plugins: readonly Plugin[], key: string): Promise<WorkerBundle> {
  const faults = faultPlugins();
  const shared =
    faults.length > 0 ? undefined : process.env[BUNDLES] && join(process.env[BUNDLES], "workers");
  const kept = shared && join(shared, hash("sha256", key));
  const made = kept && (await readBundle(kept).catch(() => undefined));
  if (made) return made;
  if (shared) await mkdir(shared, { recursive: true });
  const scratch = await mkdtemp(join(shared ?? tmpdir(), "troika-bundle-"));
  try {
    const outdir = join(scratch, "worker");
    await buildWorker(entry, outdir, [], [...plugins, ...(shared ? [compact] : faults)]);
    const bundle = await readBundle(outdir);
    // Publish the bundle with an atomic rename. If another process published it first, the rename fails,
    // which is harmless.
    if (kept) await rename(outdir, kept).catch(() => undefined);
    return bundle;
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/**
 * Bundles a module into a string. With `iife`, which is meant for browsers, its exports become the global
 * `bundled`.
 */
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

/**
 * Caches a clone's last Worker build, which would otherwise take several seconds of CPU time whenever a host
 * starts.
 */
import { createHash } from "node:crypto";
import {
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { deserialize, serialize } from "node:v8";

/**
 * The cache is a single file instead of a directory, so that `npm ci` can still delete it after root has
 * written it.
 */
const CACHE = "node_modules/.troika-worker";
/**
 * The inputs to the cache key. npm rewrites .package-lock.json whenever it changes a package, but we don't
 * detect manual edits to packages.
 */
const SOURCE_DIRECTORIES = ["src", "cli/worker"];
const SOURCE_FILES = ["package.json", "tsconfig.json", "node_modules/.package-lock.json"];

type Builder = (directory: string) => Promise<unknown>;
type Files = ReadonlyMap<string, Uint8Array>;

interface CachedBuild {
  readonly digest: string;
  readonly files: Files;
}

/** Runs a cache operation and ignores errors, since the clone may be read-only or its disk full. */
function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

function digestOfSources(root: string): string {
  const inDirectories = SOURCE_DIRECTORIES.flatMap((directory) =>
    readdirSync(join(root, directory), { recursive: true, withFileTypes: true })
      .filter((entry) => !entry.isDirectory())
      .map(({ parentPath, name }) => relative(root, join(parentPath, name))),
  );
  const hash = createHash("sha256");
  for (const path of [...inDirectories.sort(), ...SOURCE_FILES]) {
    const content = readFileSync(join(root, path));
    hash.update(`${path}\0${content.length}\0`).update(content);
  }
  return hash.digest("hex");
}

/**
 * Runs the build and returns its files. We build in a private temporary directory, because other processes or
 * users may modify a host's directory.
 */
async function filesOf(build: Builder): Promise<Files> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "troika-build-"));
  const directory = join(scratch.path, "worker");
  await build(directory);
  return new Map(readdirSync(directory).map((name) => [name, readFileSync(join(directory, name))]));
}

/**
 * Replaces the cache atomically, because other hosts may be starting from the same clone. They execute its
 * contents, so only the owner may write to it.
 */
function writeCache(cache: string, cached: CachedBuild): void {
  const scratch = `${cache}.${process.pid}`;
  try {
    writeFileSync(scratch, serialize(cached), { flag: "wx", mode: 0o644, flush: true });
    renameSync(scratch, cache);
  } finally {
    rmSync(scratch, { force: true });
  }
}

async function currentFiles(root: string, build: Builder): Promise<Files> {
  const [cache, digest] = [join(root, CACHE), digestOfSources(root)];
  const last = attempt((): CachedBuild => deserialize(readFileSync(cache)));
  if (last?.digest === digest) return last.files;
  const files = await filesOf(build);
  // Skip caching if a source changed during the build, since the result may match neither version.
  attempt(() => digestOfSources(root) === digest && writeCache(cache, { digest, files }));
  return files;
}

/**
 * Replaces what is in `outdir` with the files that `build` writes. It calls `build` only if the sources in
 * `root` have changed.
 */
export async function buildOrReuse(root: string, outdir: string, build: Builder): Promise<void> {
  const files = await currentFiles(root, build).catch(() => undefined);
  // Fall back to a direct build. It needs neither npm's lockfile nor a temporary directory, and it surfaces
  // any build error.
  if (files === undefined) return void (await build(outdir));
  rmSync(outdir, { recursive: true, force: true });
  mkdirSync(outdir, { recursive: true });
  for (const [name, content] of files) writeFileSync(join(outdir, name), content);
}

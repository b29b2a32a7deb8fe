/** Caches shared by all test files in a run, so that each package is downloaded or packed only once. */
import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { join } from "node:path";
import lock from "../../package-lock.json" with { type: "json" };
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { BUNDLES } from "../support/bundles.ts";

/**
 * Returns a shared directory, calling `fill` to populate it on first use in this run. If several processes
 * race, the first to finish wins.
 */
export function sharedDirectory(name: string, fill: (directory: string) => void): string {
  const run = process.env[BUNDLES];
  if (run === undefined) throw new Error(`${BUNDLES} is not set: run this file with Vitest.`);
  const directory = join(run, name);
  if (existsSync(directory)) return directory;
  const scratch = mkdtempSync(`${directory}-`);
  try {
    fill(scratch);
    renameSync(scratch, directory);
  } catch (error) {
    rmSync(scratch, { recursive: true, force: true });
    if (!existsSync(directory)) throw error;
  }
  return directory;
}

/** Copies the tarball from `npm run pack:pool` into `directory`. */
export function copyPackedPool(directory: string): void {
  const packed = sharedDirectory("packed-pool", (scratch) =>
    execFileSync("npm", ["run", "--silent", "pack:pool", scratch], { cwd: ROOT }),
  );
  for (const name of globSync("*.tgz", { cwd: packed })) cpSync(join(packed, name), join(directory, name));
}

/**
 * Seeds an npm cache with the tarballs that `npm ci` has already downloaded. npm verifies their hashes, and
 * downloads any that are missing. Cached registry metadata isn't copied, because its version lists may be
 * stale.
 */
export function copyLockedTarballs(to: string): void {
  const from = join(execFileSync("npm", ["config", "get", "cache"], { encoding: "utf8" }).trim(), "_cacache");
  const locked = new Set(
    Object.values(lock.packages).map((entry) => "integrity" in entry && entry.integrity),
  );
  mkdirSync(join(to, "tmp"));
  for (const index of globSync("index-v5/*/*/*", { cwd: from })) {
    const [integrity = ""] = /sha512-[\w+/=]+/.exec(readFileSync(join(from, index), "utf8")) ?? [];
    if (!locked.has(integrity)) continue;
    const hex = Buffer.from(integrity.slice("sha512-".length), "base64").toString("hex");
    const content = join("content-v2/sha512", hex.slice(0, 2), hex.slice(2, 4), hex.slice(4));
    if (!existsSync(join(from, content))) continue;
    for (const path of [content, index]) cpSync(join(from, path), join(to, path));
  }
}

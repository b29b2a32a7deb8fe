/**
 * Integrity checks for a backup's `server.json`. The file contains its own hash, because the backup job
 * writes it after the manifest.
 */
import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../src/api/json-file.ts";

export const SERVER_FILE = "server.json";

export function withHash<Content extends object>(content: Content): Content & { readonly sha256: string } {
  return { ...content, sha256: hash("sha256", JSON.stringify(content)) };
}

/**
 * Returns what is wrong with `server.json`, or undefined if it is intact. Files from release 0.7.0 have no
 * hash. Parse errors are discarded, because they could quote a secret.
 */
export function findServerFileDefect(directory: string): "missing" | "cut or damaged" | undefined {
  const path = join(directory, SERVER_FILE);
  if (!existsSync(path)) return "missing";
  const bytes = readFileSync(path);
  try {
    const { sha256, ...content } = parseJson(bytes) as { readonly sha256?: unknown };
    return sha256 === undefined || sha256 === withHash(content).sha256 ? undefined : "cut or damaged";
  } catch {
    return "cut or damaged";
  }
}

/** The prefix that every release writes, ignoring whitespace. */
const EXPECTED_PREFIX = '{"v":1,"urls":[';

/**
 * Checks whether `server.json` belongs to another program. A file that starts with our prefix counts as ours,
 * even if the rest is truncated or damaged.
 */
export function hasForeignServerFile(directory: string): boolean {
  const path = join(directory, SERVER_FILE);
  if (!existsSync(path)) return false;
  return !EXPECTED_PREFIX.startsWith(
    readFileSync(path, "utf8").replaceAll(/\s/g, "").slice(0, EXPECTED_PREFIX.length),
  );
}

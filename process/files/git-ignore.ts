/** Keeps secrets out of Git, because users often choose an output directory inside their project. */
import { appendFileSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const GITIGNORE = ".gitignore";

const bare = (line: string): string => line.trim().replace(/\/$/, "");
const textOf = (path: string): string => (existsSync(path) ? readFileSync(path, "utf8") : "");

/** Appends any missing patterns to an ignore file, and returns whether it changed. */
export function addIgnored(path: string, patterns: readonly string[]): boolean {
  const text = textOf(path);
  const lines = text.split("\n").map(bare);
  const missing = patterns.filter((pattern) => !lines.includes(bare(pattern)));
  if (missing.length === 0) return false;
  const end = text.includes("\r\n") ? "\r\n" : "\n";
  appendFileSync(path, (text === "" || text.endsWith("\n") ? "" : end) + missing.join(end) + end);
  return true;
}

/**
 * Makes Git ignore the secrets that we are about to write to `directory`. Call it before writing them. If the
 * directory is empty, we treat it as ours and ignore everything in it.
 *
 * @param patterns The files to ignore if the directory isn't empty, since it may be the user's project.
 */
export function ignoreInGit(directory: string, patterns: readonly string[] = ["*"]): void {
  const path = join(directory, GITIGNORE);
  if (textOf(path).trim() !== "*") addIgnored(path, readdirSync(directory).length === 0 ? ["*"] : patterns);
}

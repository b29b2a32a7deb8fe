/** Keeps secrets out of git, because users often name a folder inside their project. */
import { appendFileSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const GITIGNORE = ".gitignore";

const bare = (line: string): string => line.trim().replace(/\/$/, "");
const textOf = (path: string): string => (existsSync(path) ? readFileSync(path, "utf8") : "");

/** Appends the patterns that the file lacks, and returns whether there were any. */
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
 * Call this before a secret is written into `folder`. An empty folder is ours, and git ignores all of it from now on.
 * @param patterns match what we write. Only they are ignored in any other folder, which may be the user's project itself.
 */
export function ignoreInGit(folder: string, patterns: readonly string[] = ["*"]): void {
  const path = join(folder, GITIGNORE);
  if (textOf(path).trim() !== "*") addIgnored(path, readdirSync(folder).length === 0 ? ["*"] : patterns);
}

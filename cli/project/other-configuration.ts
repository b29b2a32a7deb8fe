/** Warns if wrangler would pick up a different configuration from Troika's when run without `--config`. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { shellWord } from "../../src/util/shell.ts";
import { warn } from "../terminal/output.ts";

/**
 * The files that wrangler looks for, in order. It searches all parent directories for each before trying the
 * next. The first is a redirect that build tools write.
 */
const SEARCHED = [".wrangler/deploy/config.json", "wrangler.json", "wrangler.jsonc", "wrangler.toml"];

function directoriesFrom(directory: string): readonly string[] {
  return dirname(directory) === directory ? [directory] : [directory, ...directoriesFrom(dirname(directory))];
}

/** Prints a warning if another configuration takes precedence over `path`, which must be absolute. */
export function warnOfOtherConfiguration(path: string): void {
  const directories = directoriesFrom(dirname(path));
  const found = SEARCHED.flatMap((name) => directories.map((directory) => join(directory, name))).find(
    existsSync,
  );
  if (found === undefined || found === path) return;
  warn(
    `a plain wrangler command in ${dirname(path)} would use ${found}, which belongs to another Worker. Add --config ${shellWord(path)} whenever you run wrangler.`,
  );
}

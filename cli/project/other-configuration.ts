/** Warns of a configuration that wrangler prefers to Troika's when it is run without `--config`. */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { shellWord, warn } from "../terminal/output.ts";

/** Wrangler searches all parent folders for each name before it tries the next. Build tools write the first file, which redirects it. */
const SEARCHED = [".wrangler/deploy/config.json", "wrangler.json", "wrangler.jsonc", "wrangler.toml"];

function foldersFrom(folder: string): readonly string[] {
  return dirname(folder) === folder ? [folder] : [folder, ...foldersFrom(dirname(folder))];
}

/** @param path the absolute path of Troika's configuration */
export function warnOfOtherConfiguration(path: string): void {
  const folders = foldersFrom(dirname(path));
  const found = SEARCHED.flatMap((name) => folders.map((folder) => join(folder, name))).find(existsSync);
  if (found === undefined || found === path) return;
  warn(
    `a plain wrangler command in ${dirname(path)} would use ${found}, which belongs to another Worker. Add --config ${shellWord(path)} whenever you run wrangler.`,
  );
}

/** Reads the pool's token from a file, so that the token can be rotated while the pool runs. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { SettingProblem } from "../../../process/problem.ts";
import { describeError } from "../../../process/system-error.ts";
import { decodeText } from "../../../src/api/json-file.ts";

function read(path: string): string {
  const token = decodeText(readFileSync(path)).trim();
  if (!/^[!-~]{1,4096}$/.test(token)) throw new Error("it must contain one token and nothing else");
  return token;
}

/**
 * Explains why the token file is unusable. The message includes the path only if it exists on disk, because
 * the user may have passed the token itself as the path by mistake.
 */
function describeTokenFileError(path: string, error: unknown): string {
  const inside = join(path, "token");
  switch ((error as NodeJS.ErrnoException).code) {
    case "EISDIR":
      return `must be a file, but ${path} is a directory.${existsSync(inside) ? ` Did you mean ${inside}?` : ""}`;
    case "ENOENT":
      return "points to a file that doesn't exist. Check the path, or set TROIKA_TOKEN to pass the token itself.";
    case "EACCES":
      return "points to a file that this user can't read. Change its owner with chown.";
    case undefined:
      return "must point to a file that contains one token and nothing else.";
    default:
      return `is unreadable (${describeError(error, "the path")}).`;
  }
}

/**
 * Returns a function that rereads the token for each request. It falls back to the last token if the file is
 * missing or empty, as can happen while it is being replaced.
 *
 * @throws {SettingProblem} If the initial read fails.
 */
export function tokenFile(path: string): () => string {
  let token: string;
  try {
    token = read(path);
  } catch (error) {
    throw new SettingProblem("TROIKA_TOKEN_FILE", describeTokenFileError(path, error));
  }
  return () => {
    try {
      // Reread only regular files. The path may be a pipe, and reading a pipe a second time would block.
      if (statSync(path).isFile()) token = read(path);
    } catch {
      // The last token stays in use, and the next request reads the file again.
    }
    return token;
  };
}

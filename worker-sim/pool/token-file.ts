/** Reads the pool's token from a file, so that the token can be rotated while the pool runs. */
import { readFileSync, statSync } from "node:fs";
import { UsageProblem } from "../../process/problem.ts";
import { decodeText } from "../../src/api/json-file.ts";

function read(path: string): string {
  const token = decodeText(readFileSync(path)).trim();
  if (!/^[!-~]{1,4096}$/.test(token)) throw new Error("it must contain one token and nothing else");
  return token;
}

/**
 * Reads the file for each request. While it is missing or empty, as in the middle of a replacement, the last token is used.
 * @throws {UsageProblem} if there is no token at first
 */
export function tokenFile(path: string): () => string {
  let token: string;
  try {
    token = read(path);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const remedy = code === "EACCES" ? " Give it to the user of this process with chown." : "";
    // The error does not show the path, because the user may have put the token itself into `TROIKA_TOKEN_FILE`.
    throw new UsageProblem(
      `TROIKA_TOKEN_FILE names a file, but ${code ? `it cannot be read (${code})` : message}.${remedy}`,
    );
  }
  return () => {
    try {
      // Only a regular file is read again. The path may be a pipe, whose second read would block.
      if (statSync(path).isFile()) token = read(path);
    } catch {
      // The last token stays in use, and the next request reads the file again.
    }
    return token;
  };
}

/**
 * Serves circuit files that exist only on this machine. `circuits add` copies them into the local cluster's
 * directory, named by their hashes, and we serve them on the router's port.
 */
import { createReadStream, statSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { join } from "node:path";

const PREFIX = "/local-files/";

export function localFilesDirectory(stateDirectory: string): string {
  return join(stateDirectory, "files");
}

export function localFileUrl(routerUrl: string, sha256: string): string {
  return `${routerUrl}${PREFIX}${sha256}`;
}

/**
 * Handles a request for a local file, or returns false for any other request. Supports Range requests for
 * resuming downloads.
 */
export function serveLocalFile(
  directory: string,
  { url = "", headers }: IncomingMessage,
  response: ServerResponse,
): boolean {
  if (!url.startsWith(PREFIX)) return false;
  const name = url.slice(PREFIX.length);
  const file = join(directory, name);
  const size = /^[0-9a-f]{64}$/.test(name) ? statSync(file, { throwIfNoEntry: false })?.size : undefined;
  const start = Number(/^bytes=(\d+)-$/.exec(headers.range ?? "")?.[1] ?? 0);
  if (size === undefined || start >= size) {
    response.writeHead(size === undefined ? 404 : 416).end();
    return true;
  }
  const range = start > 0 ? { "content-range": `bytes ${start}-${size - 1}/${size}` } : {};
  response.writeHead(start > 0 ? 206 : 200, { "content-length": size - start, ...range });
  const content = createReadStream(file, { start });
  content.on("error", () => response.destroy());
  response.on("close", () => content.destroy());
  content.pipe(response);
  return true;
}

/**
 * Files of registered circuits that exist only on this machine: `circuits add` copies them beside the state of the local
 * cluster, and its router's port serves them. Their names are their hashes.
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

/** Serves such a file, and returns whether the request was for one. An interrupted download can continue at a later byte. */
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

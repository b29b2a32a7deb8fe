/**
 * Serves a disk store to the Worker (`src/files/disk.ts`). Every request needs a secret, because all local
 * users can reach the port.
 */

import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { access, chmod, constants, mkdir, open, readdir, rm, stat } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { json } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import { type DiskCall, STATUS_FULL } from "../../src/files/disk.ts";
import { KEYS_MAX, StoreFull } from "../../src/files/store.ts";
import { chunksIn } from "../system/chunks.ts";
import { BadBlocks } from "./bad-blocks.ts";
import { HeldParts } from "./held-parts.ts";
import {
  deleteObjects,
  hashObjects,
  keysIn,
  objectPath,
  scratchDirectory,
  unlessMissing,
  writeObject,
} from "./objects.ts";
import { SpaceGuard } from "./space-guard.ts";

/** The space to leave for the Raft log. Matches the default of `MAX_BACKLOG_BYTES`. */
const RESERVE_BYTES = 2e9;

export interface DiskStore {
  /** The settings that connect a Worker to this store, including its secret. */
  readonly variables: { readonly DISK_STORE: string };
  readonly held: HeldParts;
  close(): Promise<void>;
}

async function sendObject(
  directory: string,
  query: URLSearchParams,
  response: ServerResponse,
): Promise<void> {
  const file = await open(objectPath(directory, query.get("key") ?? "")).catch(unlessMissing);
  if (file === undefined) return void response.writeHead(404).end();
  try {
    const { size } = await file.stat();
    if (size !== Number(query.get("bytes") ?? size)) return void response.writeHead(404).end();
    const start = Number(query.get("offset"));
    const length = Math.max(0, Math.min(Number(query.get("length") ?? size), size - start));
    response.writeHead(200, { "content-length": length });
    const closed = finished(response).catch(() => undefined);
    for await (const chunk of chunksIn(file, start, length)) {
      await Promise.race([closed, new Promise((resolve) => response.write(chunk, resolve))]);
      if (response.destroyed) return;
    }
    response.end();
  } finally {
    await file.close();
  }
}

async function handleRequest(
  directory: string,
  space: SpaceGuard,
  held: HeldParts,
  bad: BadBlocks,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { pathname, searchParams: query } = new URL(request.url ?? "", "http://localhost");
  held.isStoreUsed = true;
  const key = query.get("key") ?? "";
  const forResults = query.get("for_results") === "true";
  // Fail if the store's disk has been unmounted, so that we don't report its objects as lost or deleted.
  await stat(scratchDirectory(directory));
  switch (pathname.slice(1) as DiskCall) {
    case "get":
      if (bad.has(key)) return void response.writeHead(404).end();
      return sendObject(directory, query, response).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== "EIO") throw error;
        // Break the connection, because the response may have begun. The retry finds the object missing.
        bad.add(key);
        response.destroy();
      });
    case "list": {
      const keys: string[] = [];
      for await (const key of keysIn(directory, query.get("prefix") ?? ""))
        if (keys.push(key) === KEYS_MAX) break;
      return void response.end(JSON.stringify(keys));
    }
    case "sizes": {
      const sizes: [string, number][] = [];
      for await (const key of keysIn(directory, query.get("prefix") ?? "")) {
        const found = await stat(objectPath(directory, key)).catch(unlessMissing);
        if (found !== undefined && !bad.has(key)) sizes.push([key, found.size]);
      }
      return void response.end(JSON.stringify(sizes));
    }
    case "hash": {
      const timeout = AbortSignal.timeout(Number(query.get("ms")));
      return void response.end(
        await hashObjects(directory, (await json(request)) as readonly string[], timeout),
      );
    }
    case "put": {
      const ticket = query.get("ticket");
      const body = ticket === null ? request : held.take(ticket);
      await space.use(Number(body.headers["content-length"]), forResults, () =>
        writeObject(directory, key, body),
      );
      bad.delete(key);
      break;
    }
    case "delete":
      await deleteObjects(directory, (await json(request)) as readonly string[]);
      break;
    case "room":
      await access(scratchDirectory(directory), constants.W_OK);
      space.require(Number(query.get("bytes")), forResults);
      break;
    default:
      throw new Error(`the disk store doesn't support ${pathname}`);
  }
  response.writeHead(204).end();
}

async function sendError(
  error: NodeJS.ErrnoException,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  // Drain the request first. If we responded mid-upload, the Worker might see a broken connection instead of
  // our error.
  await finished(request.resume()).catch(() => undefined);
  if (response.headersSent) response.destroy();
  else if (error.code === "ENOSPC" || error.code === "EDQUOT")
    response.writeHead(STATUS_FULL).end("the file store's disk is full");
  else response.writeHead(error instanceof StoreFull ? STATUS_FULL : 500).end(error.message);
}

async function prepare(directory: string): Promise<void> {
  try {
    await chmod(directory, 0o700);
    // Empty the scratch directory instead of recreating it, which could fail on a full disk.
    const scratch = scratchDirectory(directory);
    await mkdir(scratch, { recursive: true });
    await chmod(scratch, 0o700);
    for (const name of await readdir(scratch)) await rm(join(scratch, name), { recursive: true });
    await flush(dirname(directory));
  } catch (error) {
    throw new Problem(
      `${sentence(describeError(error))} The file store ${directory} must be a writable directory that belongs to the user who runs Troika.`,
    );
  }
}

/**
 * Starts the disk store on a loopback port.
 * @param directory An existing directory that no other process is serving.
 * @param reserveBytes How much disk space uploads must leave for the Raft log.
 */
export async function serveDiskStore(directory: string, reserveBytes = RESERVE_BYTES): Promise<DiskStore> {
  await prepare(directory);
  const secret = randomBytes(32).toString("hex");
  const expected = hash("sha256", secret);
  const space = new SpaceGuard(directory, reserveBytes);
  const held = new HeldParts();
  const bad = new BadBlocks();
  // Leave request and idle timeouts to the Worker. If we closed idle connections, one could close just as the
  // Worker reused it.
  const timeouts = { requestTimeout: 0, keepAliveTimeout: 0, headersTimeout: 60_000 };
  const server = createServer(timeouts, (request, response) => {
    if (hash("sha256", request.headers.authorization ?? "") !== expected)
      response.writeHead(401, { connection: "close" }).end("wrong secret for the disk store");
    else
      handleRequest(directory, space, held, bad, request, response).catch((error: Error) =>
        sendError(error, request, response),
      );
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return {
    variables: { DISK_STORE: `http://127.0.0.1:${(server.address() as AddressInfo).port}#${secret}` },
    held,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

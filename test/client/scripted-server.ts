/** A small HTTP server with scripted responses, for testing the client's error handling. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, expect } from "vitest";
import { ClientError } from "../../src/client/index.ts";

interface RecordedRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: IncomingMessage["headers"];
  readonly body: string;
}

interface ScriptedServer {
  readonly url: string;
  readonly seen: RecordedRequest[];
}

const servers: Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

/**
 * Starts a server that handles the nth request with the nth handler, and all further requests with the last
 * one. Use `hangUp` to drop the connection.
 */
export async function scriptedServer(
  ...handlers: readonly ((response: ServerResponse) => void)[]
): Promise<ScriptedServer> {
  const seen: RecordedRequest[] = [];
  const server = createServer(async (incoming, response) => {
    let body = "";
    for await (const chunk of incoming) body += chunk;
    const { method = "", url: path = "", headers } = incoming;
    const handler = handlers[Math.min(seen.length, handlers.length - 1)];
    seen.push({ method, path, headers, body });
    handler?.(response);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, seen };
}

export const hangUp = (response: ServerResponse): void => void response.socket?.destroy();

export function respondWith(status: number, body: object = {}, headers: Record<string, string> = {}) {
  return (response: ServerResponse): void => {
    response.writeHead(status, { "content-type": "application/json", ...headers });
    response.end(status === 204 ? undefined : JSON.stringify(body));
  };
}

export function respondWithError(
  status: number,
  code: string,
  retryable: boolean,
  headers: Record<string, string> = {},
) {
  const body = { status, code, retryable, detail: `it is ${code}`, request_id: "r-9" };
  return respondWith(status, body, { "content-type": "application/problem+json", ...headers });
}

export async function errorOf(promise: Promise<unknown>): Promise<ClientError> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(ClientError);
  return error as ClientError;
}

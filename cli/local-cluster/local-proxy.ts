/**
 * Proxies a local cluster's ports to the runtime. There is one port for the router, and one per replica that
 * prefixes paths with `/replicas/{name}`.
 *
 * The runtime trusts `mf-` headers, for example to determine the client's address, so any web page could use
 * them to pose as a local client. The proxy strips them, and the router accepts only requests that carry the
 * proxy's secret.
 */

import { randomUUID } from "node:crypto";
import {
  Agent,
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request,
  type ServerResponse,
} from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import type { Duplex } from "node:stream";
import { type Problem, problem, problemReply } from "../../src/api/problem.ts";
import { LAUNCHER_HEADER } from "../../src/config/configuration.ts";
import { HELD_PART_HEADER } from "../../src/files/disk.ts";
import type { HeldParts } from "../disk-store/held-parts.ts";
import { pipeAndFree } from "../system/chunks.ts";
import { HOST } from "./layout.ts";
import { serveLocalFile } from "./local-files.ts";
import { reserveSpace } from "./upload-space.ts";

export interface LocalProxy {
  readonly port: number;
  /** Sends later requests to a runtime that has replaced the original one. */
  retarget(upstream: Upstream): void;
  close(): Promise<void>;
}

export type Upstream = Pick<LocalProxyOptions, "runtimePorts" | "held">;

/** Resolves once a request may be forwarded, or with the problem to respond with instead. */
export type Gate = (request: IncomingMessage) => Promise<Problem | undefined>;

export interface LocalProxyOptions {
  /** Each request waits for this before it is forwarded. */
  readonly gate?: Gate | undefined;
  /** The replica that this port serves. Omitted for the router's port. */
  readonly replica?: string;
  /** Directory with the files of registered circuits that this port serves. */
  readonly files?: string;
  /** The runtime's state directory, which also contains the file store. */
  readonly state?: string;
  /** Passes upload bodies directly to the disk store, if the cluster has one. */
  readonly held?: HeldParts | undefined;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /** The runtime's ports. If one doesn't respond, we fail over to the next. */
  readonly runtimePorts: readonly number[];
  /** The router's `LAUNCHER_SECRET`. */
  readonly secret: string;
  readonly tls?: { readonly key: string; readonly certificate: string };
}

/** Hop-by-hop headers, which a proxy must not forward (RFC 9110, 7.6.1). */
const CONNECTION_HEADERS: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
]);

function messageHeaders(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => !CONNECTION_HEADERS.has(name) && !name.startsWith("mf-")),
  );
}

/**
 * Sends an error response when the runtime is unreachable. `sent` means that it may have received the
 * request.
 */
function sendUpstreamError(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  { name, sent }: { readonly name: string; readonly sent: boolean },
): void {
  const failure = sent
    ? problem(
        "commit-outcome-unknown",
        `${name} closed the connection without responding, so the request may or may not have taken effect.`,
      )
    : problem(
        "replica-unreachable",
        `${name} is unreachable because the local runtime is starting or has stopped. Try again in a few seconds.`,
      );
  sendProblem(incoming, outgoing, failure);
}

function sendProblem(incoming: IncomingMessage, outgoing: ServerResponse, failure: Problem): void {
  const given = incoming.headers["x-request-id"];
  const requestId = typeof given === "string" ? given : randomUUID();
  const { status, headers, body } = problemReply(failure, {
    instance: incoming.url ?? "/",
    request_id: requestId,
  });
  outgoing.writeHead(status, { ...headers, "x-request-id": requestId });
  outgoing.end(body);
}

/** Starts the proxy, and resolves once it is listening. */
export async function openLocalProxy(options: LocalProxyOptions): Promise<LocalProxy> {
  const { replica, secret, tls, gate } = options;
  let { runtimePorts, held } = options;
  const agent = new Agent({ keepAlive: true });
  const sockets = new Set<Duplex>();
  let current = 0;
  const runtimePort = () => runtimePorts[current % runtimePorts.length] ?? 0;
  const avoid = (port: number): void => {
    if (port === runtimePort()) current++;
  };

  const upstreamOptions = ({ method, url, headers }: IncomingMessage) => ({
    host: HOST,
    port: runtimePort(),
    method: method ?? "GET",
    path: `${replica === undefined ? "" : `/replicas/${replica}`}${url?.startsWith("/") ? url : "/"}`,
    headers: {
      ...messageHeaders(headers),
      ...(tls && { "x-forwarded-proto": "https" }),
      [LAUNCHER_HEADER]: secret,
    },
  });

  const forward = (incoming: IncomingMessage, outgoing: ServerResponse, attempt = 1): void => {
    const target = upstreamOptions(incoming);
    const isRead = target.method === "GET" || target.method === "HEAD";
    const ticket = held?.hold(incoming, outgoing);
    const withoutBody = ticket && { "content-length": "0", [HELD_PART_HEADER]: ticket };
    const upstream = request({ agent, ...target, headers: { ...target.headers, ...withoutBody } });
    let sent = false;
    const send = (): void => {
      sent = true;
      if (ticket === undefined) pipeAndFree(incoming, upstream);
      else upstream.end();
    };
    upstream.on("socket", (socket) => {
      if (socket.connecting) socket.once("connect", send);
      else send();
    });
    upstream.on("response", (response) => {
      // A removed replica's process doesn't serve clients, so send their retries to another one.
      if (response.statusCode === 503) avoid(target.port);
      outgoing.writeHead(response.statusCode ?? 502, messageHeaders(response.headers));
      // Node holds the headers back until the body starts, so a slow download would look like no response.
      if (isRead) outgoing.flushHeaders();
      response.on("error", () => outgoing.destroy());
      if (ticket === undefined || incoming.readableEnded) response.pipe(outgoing);
      // The part was rejected. Drain it first, because some clients don't read the response until they have
      // sent the body.
      else incoming.resume().once("end", () => response.pipe(outgoing));
    });
    upstream.on("error", () => {
      avoid(target.port);
      if (outgoing.headersSent || outgoing.destroyed) outgoing.destroy();
      else if ((!sent || isRead) && attempt < runtimePorts.length) forward(incoming, outgoing, attempt + 1);
      else sendUpstreamError(incoming, outgoing, { name: replica ?? "the router", sent: sent && !isRead });
    });
    outgoing.on("close", () => {
      if (outgoing.writableFinished) return;
      // The client gave up before any response arrived, so this runtime process may be hung.
      if (!outgoing.headersSent) avoid(target.port);
      upstream.destroy();
    });
    incoming.on("error", () => upstream.destroy());
  };

  const handle = (incoming: IncomingMessage, outgoing: ServerResponse, rejection?: Problem): void => {
    if (options.files !== undefined && serveLocalFile(options.files, incoming, outgoing)) return;
    const failure =
      rejection ??
      (options.state === undefined ? undefined : reserveSpace(options.state, incoming, outgoing));
    if (failure === undefined) forward(incoming, outgoing);
    // Drain the request first, because some clients don't read the response until they have sent the body.
    else incoming.resume().once("end", () => sendProblem(incoming, outgoing, failure));
  };

  /** Upgrades to a WebSocket. After the headers, bytes are forwarded unchanged in both directions. */
  const upgrade = (incoming: IncomingMessage, client: Duplex, first: Buffer): void => {
    const { method, path, headers } = upstreamOptions(incoming);
    const upstream = connect(runtimePort(), HOST);
    const lines = Object.entries({ ...headers, connection: "Upgrade", upgrade: incoming.headers.upgrade });
    const head = lines.map(([name, value]) => `${name}: ${value}\r\n`).join("");
    upstream.write(`${method} ${path} HTTP/1.1\r\n${head}\r\n`);
    upstream.write(first);
    for (const [one, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(one);
      one.on("error", () => other.destroy());
      one.on("close", () => {
        sockets.delete(one);
        other.destroy();
      });
      one.pipe(other);
    }
  };

  /** Delays a listener until the gate opens, and drops the request if its client has given up by then. */
  function gated<Rest extends unknown[]>(
    listener: (incoming: IncomingMessage, ...rest: [...Rest, Problem | undefined]) => void,
  ): (incoming: IncomingMessage, ...rest: Rest) => void {
    return (incoming, ...rest) => {
      if (gate === undefined) return listener(incoming, ...rest, undefined);
      const { socket } = incoming;
      // Handle the socket's errors ourselves, because the server stops doing so once it requests an upgrade.
      const drop = (): void => void socket.destroy();
      socket.on("error", drop);
      void gate(incoming).then((rejection) => {
        if (socket.destroyed) return;
        socket.off("error", drop);
        listener(incoming, ...rest, rejection);
      });
    };
  }

  const server =
    tls === undefined
      ? createServer(gated<[ServerResponse]>(handle))
      : createTlsServer({ key: tls.key, cert: tls.certificate }, gated<[ServerResponse]>(handle));
  // Track every connection, because `closeAllConnections` misses those in a TLS handshake or an upgrade.
  server.on("connection", (socket: Duplex) => sockets.add(socket.on("close", () => sockets.delete(socket))));
  server.on("upgrade", gated<[Duplex, Buffer]>(upgrade));
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(options.port, HOST, resolve);
  });
  return {
    port: (server.address() as AddressInfo).port,
    retarget(upstream) {
      ({ runtimePorts, held } = upstream);
    },
    close: () =>
      new Promise((resolve) => {
        agent.destroy();
        server.close(() => resolve());
        for (const socket of sockets) socket.destroy();
      }),
  };
}

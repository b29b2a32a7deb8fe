/** A proxy on loopback that makes an S3 server fail the way that real object stores do. */
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer, request as forward, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

export type Fault =
  /** These three never reach the server. */
  | "slow-down"
  | "deny"
  | "reset"
  /** The server handles the request, and then the connection breaks halfway through its response. */
  | "cut"
  /** The response has its headers and the first half of its body, and then nothing more. */
  | "stall"
  /** The response is well-formed HTTP, but has only the first half of its body. */
  | "shorten";

export interface StoreRequest {
  readonly method: string;
  /** The object's key, or a listing's prefix. */
  readonly key: string;
  readonly isListing: boolean;
  readonly bytes: number;
}

export interface FaultProxy {
  /** The server's variables, with the proxy's URL. */
  readonly variables: Readonly<Record<string, string>>;
  readonly requests: StoreRequest[];
  /** Chooses the fault of each request, if any. */
  fault?: ((request: StoreRequest) => Fault | undefined) | undefined;
  close(): void;
}

/**
 * Fails this share of the requests, with the passing faults. Each key has its own seeded sequence, so that the
 * faults don't depend on how concurrent requests interleave.
 */
export function randomFaults(share: number): (request: StoreRequest) => Fault | undefined {
  const faults = ["slow-down", "reset", "cut"] as const;
  const sequences = new Map<string, { readonly seed: number; count: number }>();
  return ({ key }) => {
    const sequence = sequences.get(key) ?? { seed: sequences.size, count: 0 };
    sequences.set(key, sequence);
    const drawn = hash("sha256", `${sequence.seed} ${sequence.count++}`, "buffer").readUInt32BE() / 2 ** 32;
    return faults[Math.floor((drawn / share) * faults.length)];
  };
}

const REJECTIONS = { "slow-down": [503, "SlowDown"], deny: [403, "AccessDenied"] } as const;

async function relay(from: IncomingMessage, to: ServerResponse, fault: Fault | undefined): Promise<void> {
  const status = from.statusCode ?? 0;
  if (fault === undefined)
    return void from.on("error", () => to.destroy()).pipe(to.writeHead(status, from.headers));
  const body = await buffer(from);
  const half = body.subarray(0, body.length / 2);
  if (fault === "shorten") return void to.writeHead(status).end(half);
  if (body.length > 0) to.writeHead(status, from.headers).write(half, () => fault === "cut" && to.destroy());
  else if (fault === "cut") to.destroy();
}

export async function startFaultProxy(variables: Readonly<Record<string, string>>): Promise<FaultProxy> {
  const { port, pathname: bucket } = new URL(variables.S3_URL ?? "");
  const server = createServer((request, response) => {
    const { method = "", url: path = "", headers } = request;
    const { pathname, searchParams } = new URL(path, "http://localhost");
    const prefix = searchParams.get("prefix");
    const key = prefix ?? pathname.slice(bucket.length + 1);
    const seen = { method, key, isListing: prefix !== null, bytes: Number(headers["content-length"] ?? 0) };
    proxy.requests.push(seen);
    const fault = proxy.fault?.(seen);
    const reset = (): void => void response.destroy();
    if (fault === "reset") return reset();
    if (fault === "slow-down" || fault === "deny") {
      const [status, code] = REJECTIONS[fault];
      request.resume().on("end", () => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`));
      return;
    }
    // Keep the Host header, because it is signed.
    const sent = forward({ host: "127.0.0.1", port, method, path, headers }, (from) => {
      relay(from, response, fault).catch(reset);
    });
    request.on("error", () => sent.destroy()).pipe(sent.on("error", reset));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const proxy: FaultProxy = {
    variables: {
      ...variables,
      S3_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}${bucket}`,
    },
    requests: [],
    close: () => server.close().closeAllConnections(),
  };
  return proxy;
}

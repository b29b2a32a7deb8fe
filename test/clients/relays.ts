/** Three TLS proxies in front of one cluster, with a private CA. They record requests and inject faults. */
import { once } from "node:events";
import { type IncomingHttpHeaders, type IncomingMessage, request, type ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { Identity } from "../../cli/system/x509.ts";
import { freePort } from "../support/ports.ts";

export interface RecordedRequest {
  readonly relay: number;
  /**
   * The method and path, such as `POST /api/v1/files`. A fault can modify it to change the path that is
   * forwarded.
   */
  line: string;
  readonly headers: IncomingHttpHeaders;
  readonly at: number;
  body?: Buffer;
  /** The status of the cluster's response. */
  status?: number;
}

export interface Reply {
  readonly status: number;
  readonly headers?: IncomingHttpHeaders;
  readonly body?: string | Buffer;
}

export type Fault =
  | "silence"
  | "cut-request"
  | "cut-answer"
  | "lose-answer"
  /** The relay sends half of the response body, and then stalls. */
  | "stall-answer"
  /** The relay sends the response body in 40 chunks, 200 ms apart. */
  | "trickle-answer"
  /** The relay sends this response without contacting the cluster. */
  | Reply
  /** The relay transforms the cluster's response. */
  | ((reply: Reply & { readonly body: Buffer }) => Reply);

/**
 * Chooses the fault for a request, if any. Call `readBody` to populate `seen.body` if the choice depends on
 * it.
 */
type Faults = (
  seen: RecordedRequest,
  readBody: () => Promise<Buffer>,
) => Fault | undefined | Promise<Fault | undefined>;

/** Injects the given faults in order, one for each request that matches `pattern`. */
export function faultSequence(
  pattern: RegExp,
  ...faults: Fault[]
): (seen: RecordedRequest) => Fault | undefined {
  return ({ line }) => (pattern.test(line) ? faults.shift() : undefined);
}

async function trickle(body: Buffer, to: ServerResponse): Promise<void> {
  const piece = Math.ceil(body.length / 40);
  for (let at = 0; at < body.length; at += piece) {
    to.write(body.subarray(at, at + piece));
    await sleep(200);
  }
  to.end();
}

export async function startRelays(clusterUrl: string, { key, certificate }: Identity) {
  const seen: RecordedRequest[] = [];
  const plan: { faults?: Faults } = {};

  async function pass(relay: number, from: IncomingMessage, to: ServerResponse): Promise<unknown> {
    const { method, url, headers } = from;
    const one: RecordedRequest = { relay, line: `${method} ${url}`, headers, at: performance.now() };
    seen.push(one);
    const readBody = async () => (one.body ??= await buffer(from));
    const fault = await plan.faults?.(one, readBody);
    if (fault === "silence") return;
    if (fault === "cut-request") return from.once("data", () => to.destroy());
    await readBody();
    const send = ({ status, headers, body }: Reply) => to.writeHead(status, headers).end(body);
    if (typeof fault === "object") return send(fault);
    // Disable the runtime's compression of large responses, so that faults can read the body.
    const options = { method, headers: { ...headers, "accept-encoding": "identity" }, agent: false };
    const onward = request(`${clusterUrl}${one.line.split(" ")[1]}`, options);
    to.once("close", () => onward.destroy());
    const [response] = (await once(onward.on("error", () => {}).end(one.body), "response")) as [
      IncomingMessage,
    ];
    const { connection: _, ...kept } = response.headers;
    const reply = { status: response.statusCode ?? 0, headers: kept, body: await buffer(response) };
    one.status = reply.status;
    if (fault === "lose-answer") return to.destroy();
    if (typeof fault !== "string") return send(fault?.(reply) ?? reply);
    to.writeHead(reply.status, reply.headers);
    if (fault === "trickle-answer") return trickle(reply.body, to);
    const half = reply.body.subarray(0, reply.body.length / 2);
    return to.write(half, () => fault === "cut-answer" && to.destroy());
  }

  const servers = [0, 1, 2].map((relay) =>
    createServer(
      { key, cert: certificate },
      (from, to) => void pass(relay, from, to).catch(() => to.destroy()),
    ),
  );
  // Avoid port 0: the kernel could reassign a closed relay's port to a concurrent test's relay, which would
  // then respond in its place.
  for (const server of servers) await once(server.listen(await freePort(), "127.0.0.1"), "listening");
  const close = (relay: number) => servers[relay]?.close().closeAllConnections();
  return {
    urls: servers.map((server) => `https://127.0.0.1:${(server.address() as AddressInfo).port}`),
    saw: (pattern: RegExp) => seen.filter(({ line }) => pattern.test(line)),
    fail(faults: Faults): void {
      plan.faults = faults;
    },
    close,
    closeAll: () => [0, 1, 2].forEach(close),
  };
}

/**
 * Serves the page, and submits its sealed tasks with a token that never leaves this process. A visitor
 * receives a random ticket for each task, and can read nothing but the tasks of their own tickets.
 */
import { randomUUID } from "node:crypto";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { type Client, ClientError, parseExactJson } from "troika/client";
import type { Circuit } from "./circuit.ts";
import { rootOf } from "./statement.ts";

const BODY_BYTES_MAX = 100_000;
/** A ticket counts toward the limits for this long, and its task expires if it isn't proved by then. */
const TICKET_MS = 3_600_000;
const TICKETS_PER_VISITOR = 10;
const TICKETS_MAX = 1_000;
/** We read a task from the cluster at most this often, however fast its visitor polls. */
const READ_MS = 500;
const POLICY =
  "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; worker-src blob: data:; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'";

/** The part of a task that its visitor may see. */
export interface Progress {
  readonly status: string;
  readonly error: string | undefined;
  readonly proof: unknown;
  readonly public_inputs: readonly string[] | undefined;
}

interface Ticket {
  readonly visitor: string;
  readonly expiresAt: number;
  taskId?: string;
  lastRead?: { readonly at: number; readonly progress: Promise<Progress> };
}

type Reply = readonly [status: number, body: object | string, type?: string];

/** Identifies whom a request counts against. Behind a proxy, or if you have accounts, use your own user ID. */
const visitorOf = (request: IncomingMessage): string => request.socket.remoteAddress ?? "";

async function readJson(request: IncomingMessage): Promise<Readonly<Record<string, unknown>>> {
  const chunks: Buffer[] = await request.toArray();
  try {
    return Object(parseExactJson(Buffer.concat(chunks)));
  } catch {
    return {};
  }
}

export function createProofServer(
  client: Client,
  circuit: Circuit,
  page: { html: string; script: string },
): Server {
  const tickets = new Map<string, Ticket>();
  const publicNames = new Set(circuit.signals.map(rootOf));

  async function submit(request: IncomingMessage): Promise<Reply> {
    // Other sites can't send this content type, so they can't use up a visitor's tickets.
    if (request.headers["content-type"] !== "application/json") return [415, { error: "Send JSON." }];
    if (!(Number(request.headers["content-length"]) <= BODY_BYTES_MAX))
      return [413, { error: `The request needs a Content-Length of at most ${BODY_BYTES_MAX} bytes.` }];
    const { input, envelope } = await readJson(request);
    if (
      typeof envelope !== "string" ||
      Object.keys(Object(input)).some((name) => !publicNames.has(rootOf(name)))
    )
      return [400, { error: "Send only the public inputs and the envelope." }];

    const visitor = visitorOf(request);
    if ([...tickets.values()].filter((one) => one.visitor === visitor).length >= TICKETS_PER_VISITOR)
      return [429, { error: "You have requested too many proofs. Try again in an hour." }];
    if (tickets.size >= TICKETS_MAX) return [503, { error: "The service is busy. Try again later." }];
    // Count the request before submitting it, so that concurrent or invalid ones can't exceed the limit.
    const id = randomUUID();
    const ticket: Ticket = { visitor, expiresAt: Date.now() + TICKET_MS };
    tickets.set(id, ticket);

    // Choose every other field here. A visitor could otherwise set a priority, or refer to others' files.
    const { task_id } = await client.tasks.submit(circuit.name, {
      input: Object(input),
      sealed: { recipient: circuit.recipient, envelope },
      deadline: new Date(ticket.expiresAt).toISOString(),
    });
    ticket.taskId = task_id;
    return [202, { ticket: id }];
  }

  async function readTask(taskId: string): Promise<Progress> {
    const { status, error, error_code, proof, public_inputs } = await client.tasks.get(taskId);
    if (status === "failed") console.error(`task ${taskId} failed: ${error}`);
    // Pass on only the error's code, because the rest is meant for the operator.
    const code = status === "failed" ? error_code : undefined;
    return {
      status,
      error: code,
      proof,
      public_inputs: status === "completed" ? public_inputs?.map(String) : undefined,
    };
  }

  async function route(request: IncomingMessage): Promise<Reply> {
    for (const [id, { expiresAt }] of tickets) if (expiresAt <= Date.now()) tickets.delete(id);
    const target = `${request.method} ${request.url?.split("?")[0]}`;
    if (target === "GET /") return [200, page.html, "text/html"];
    if (target === "GET /page.js") return [200, page.script, "text/javascript"];
    if (target === "POST /proofs") return submit(request);
    const ticket = tickets.get(target.replace("GET /proofs/", ""));
    if (ticket?.taskId === undefined) return [404, { error: "This request is unknown or has expired." }];
    if (ticket.lastRead === undefined || Date.now() - ticket.lastRead.at >= READ_MS)
      ticket.lastRead = { at: Date.now(), progress: readTask(ticket.taskId) };
    return [200, await ticket.lastRead.progress];
  }

  function explain(error: unknown): Reply {
    if (error instanceof ClientError && error.code === "invalid-request")
      return [422, { error: error.message }];
    console.error(error);
    return error instanceof ClientError && error.retryable
      ? [503, { error: "The service is unavailable. Try again later." }]
      : [500, { error: "The request failed." }];
  }

  return createServer(async (request, response) => {
    const [status, body, type = "application/json"] = await route(request).catch(explain);
    response.writeHead(status, {
      "content-type": `${type}; charset=utf-8`,
      "content-security-policy": POLICY,
      "cache-control": "no-store",
    });
    response.end(typeof body === "string" ? body : JSON.stringify(body));
  });
}

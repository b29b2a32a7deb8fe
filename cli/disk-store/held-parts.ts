/**
 * In a local cluster, one process has both the client's connection and the store. Its proxy holds the body of a part back, and the router
 * gets only a ticket. If the router admits the part, the store reads it from the client, so the bytes skip wrangler's two runtimes.
 */
import { randomUUID } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";

const PART_PATH = /^\/api\/v1\/files\/[^/]+\/parts\/\d+$/;

export class HeldParts {
  /** Nothing is held until the Worker has called the store, because its variables may name a bucket instead. */
  isStoreUsed = false;
  readonly #bodies = new Map<string, IncomingMessage>();

  /** Returns a ticket if the request is a part of known length. The ticket begins with that length, and expires with the response. */
  hold(request: IncomingMessage, response: ServerResponse): string | undefined {
    const { method, url = "", headers } = request;
    const bytes = Number(headers["content-length"]);
    if (!(this.isStoreUsed && method === "PUT" && PART_PATH.test(url) && bytes > 0)) return undefined;
    const ticket = `${bytes}/${randomUUID()}`;
    this.#bodies.set(ticket, request);
    response.once("close", () => this.#bodies.delete(ticket));
    return ticket;
  }

  take(ticket: string): IncomingMessage {
    const body = this.#bodies.get(ticket);
    this.#bodies.delete(ticket);
    if (body === undefined) throw new Error("the upload of this part was interrupted");
    return body;
  }
}

/**
 * Lets uploads to a local cluster bypass wrangler's two runtimes.
 *
 * The local proxy and the disk store run in the same process. The proxy holds on to a part's request body and
 * sends the router a ticket instead. If the router accepts the part, the store uses the ticket to read the
 * body directly from the client.
 */
import { randomUUID } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";

const PART_PATH = /^\/api\/v1\/files\/[^/]+\/parts\/\d+$/;

export class HeldParts {
  /**
   * Set once the Worker has called the disk store. We don't hold any bodies until then, because it may be
   * configured with a bucket instead.
   */
  isStoreUsed = false;
  readonly #bodies = new Map<string, IncomingMessage>();

  /**
   * Holds the body and returns a ticket if the request uploads a part of known length. The ticket starts with
   * that length, and expires when the response closes.
   */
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

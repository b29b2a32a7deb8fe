/** Makes the successful responses of handlers. */
import { HEARTBEAT_HEADER } from "../api/constants.ts";
import type { Reply } from "../api/problem.ts";
import { writeExactJson } from "../proofs/exact-numbers.ts";
import type { RequestContext } from "./route.ts";

type HeaderFields = Readonly<Record<string, string>>;

function jsonReply(status: number, body: string, headers: HeaderFields): Reply {
  return { status, body, headers: { ...headers, "content-type": "application/json" } };
}

/** JSON with the field `request_id`, and `warnings` if there are any. */
export function json(
  { request_id, warnings }: Pick<RequestContext, "request_id" | "warnings">,
  status: number,
  body: object,
  headers: HeaderFields = {},
): Reply {
  return jsonReply(status, writeExactJson({ ...body, ...warnings.field(body), request_id }), headers);
}

/** JSON without `request_id`. */
export function jsonWithoutId(status: number, body: unknown, headers: HeaderFields = {}): Reply {
  return jsonReply(status, JSON.stringify(body), headers);
}

/** Adds `request_id` and `warnings` to the JSON text of an object with at least one field. */
export function jsonText(
  { request_id, warnings }: Pick<RequestContext, "request_id" | "warnings">,
  text: string,
  headers: HeaderFields = {},
): Reply {
  const added = JSON.stringify({ ...warnings.field(), request_id });
  return jsonReply(200, `${text.slice(0, -1)},${added.slice(1)}`, headers);
}

export const NO_CONTENT: Reply = { status: 204, body: null, headers: {} };

/** Passes on the stream of a replica, with only those headers that are meant for clients. */
export function forwardStream({ body, headers }: Response): Response {
  // Without this header, nginx holds events back until its buffer is full.
  const shown = new Headers({ "x-accel-buffering": "no" });
  for (const name of [
    "content-type",
    "cache-control",
    "date",
    "x-raft-applied-index",
    "x-founding-id",
    "x-imported-export",
    "x-reported-backups",
    HEARTBEAT_HEADER,
  ]) {
    const value = headers.get(name);
    if (value !== null) shown.set(name, value);
  }
  return new Response(body, { headers: shown });
}

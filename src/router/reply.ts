/** Helpers that route handlers use to build successful responses. */
import { HEARTBEAT_HEADER, LATEST_SEQ_HEADER } from "../api/constants.ts";
import type { Reply } from "../api/problem.ts";
import { writeExactJson } from "../util/exact-numbers.ts";
import type { RequestContext } from "./route.ts";

type HeaderFields = Readonly<Record<string, string>>;

function jsonReply(status: number, body: string, headers: HeaderFields): Reply {
  return { status, body, headers: { ...headers, "content-type": "application/json" } };
}

/** Builds a JSON response, adding `request_id` and any `warnings` to the body. */
export function json(
  { request_id, warnings }: Pick<RequestContext, "request_id" | "warnings">,
  status: number,
  body: object,
  headers: HeaderFields = {},
): Reply {
  return jsonReply(status, writeExactJson({ ...body, ...warnings.field(body), request_id }), headers);
}

/** Builds a JSON response without adding `request_id`. */
export function jsonWithoutId(status: number, body: unknown, headers: HeaderFields = {}): Reply {
  return jsonReply(status, JSON.stringify(body), headers);
}

/** Like `json`, but for an object that is already serialized. It must have at least one field. */
export function jsonText(
  { request_id, warnings }: Pick<RequestContext, "request_id" | "warnings">,
  text: string,
  headers: HeaderFields = {},
): Reply {
  const added = JSON.stringify({ ...warnings.field(), request_id });
  return jsonReply(200, `${text.slice(0, -1)},${added.slice(1)}`, headers);
}

export const NO_CONTENT: Reply = { status: 204, body: null, headers: {} };

/** Forwards a replica's stream, keeping only the headers that are meant for clients. */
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
    LATEST_SEQ_HEADER,
  ]) {
    const value = headers.get(name);
    if (value !== null) shown.set(name, value);
  }
  return new Response(body, { headers: shown });
}

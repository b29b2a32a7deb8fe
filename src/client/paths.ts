/** Builds paths and queries, and reads response bodies. */

import { splitLines } from "../util/lines.ts";
import { notSent } from "./encode.ts";
import { badResponse } from "./errors.ts";
import { readContent } from "./responses.ts";

/** Whether a value is missing, or is an object without a text of its own. The cluster might accept its string. */
function isNoId(value: unknown): boolean {
  return typeof value !== "string" && /^(?:undefined|null|NaN|\[object .*)$/.test(String(value));
}

export function query(parameters: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) {
    // A null cursor is the place before the first page. Any other null may be a condition that got lost.
    if (value === undefined || (value === null && name === "cursor")) continue;
    if (Number.isNaN(value)) throw notSent(`${name} must be a number, but is NaN`);
    // Only `status` is a comma-separated list.
    if (Array.isArray(value) ? name !== "status" : isNoId(value)) throw notSent(`${name} must be one value`);
    search.set(name, String(value));
  }
  return search.size === 0 ? "" : `?${search}`;
}

const TASK_ADVICE = "; await it and pass the task_id field, or pass the name as the first argument";

function segmentOf(id: string, before = ""): string {
  if (!isNoId(id)) return encodeURIComponent(id);
  throw notSent(`an ID or name must be text, but is ${id}${before.endsWith("/tasks/") ? TASK_ADVICE : ""}`);
}

/** Builds a path, and escapes the IDs and names in it. */
export function at(path: TemplateStringsArray, ...parts: readonly string[]): string {
  return String.raw({ raw: path }, ...parts.map((part, nth) => segmentOf(part, path[nth])));
}

export async function json<Body>(response: Response): Promise<Body> {
  return (await readContent(response)).value as Body;
}

export function bodyOf(response: Response): NonNullable<Response["body"]> {
  const { url, status, body } = response;
  if (body !== null) return body;
  throw badResponse(status, `${url} returned HTTP ${status} with no body`);
}

/** Yields the lines of a response body, dropping an unterminated last line. */
export function linesOf(body: NonNullable<Response["body"]>): AsyncGenerator<string, void> {
  return splitLines(body.pipeThrough(new TextDecoderStream()), { isTerminated: true });
}

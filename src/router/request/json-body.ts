/** Parses a body that has been received, within the limits for one piece of JSON. */
import { decodeText, parseJsonText } from "../../api/json-file.ts";
import { type Problem, problem, type Result } from "../../api/problem.ts";
import { SMALL_BYTES_MAX } from "./body-memory.ts";
import { bodyMistake } from "./common-mistakes.ts";
import type { Extent } from "./json-scan.ts";

/** The maximum depth of a payload or an event. Many parsers fail at a few thousand levels. */
export const NESTING_MAX = 1_000;
/** The limit for the values and field names in one body or item. No text of 1 MiB can have this many. */
export const VALUES_MAX = 525_000;

export interface JsonBody {
  readonly value: unknown;
  readonly text: string;
  readonly bytes: Uint8Array;
}

export interface Failure {
  readonly ok: false;
  readonly problem: Problem;
}

export function invalidBody(detail: string): Failure {
  return { ok: false, problem: problem("invalid-request", detail, { errors: [{ pointer: "", detail }] }) };
}

/** Returns a failure if a body or an item is past a limit, and so must not be parsed. */
export function pastLimit(what: "body" | "item", { values, depth, isClosed }: Extent): Failure | undefined {
  // One level is the object around the payload or the event.
  if (depth > NESTING_MAX + 1)
    return invalidBody(`the ${what} is nested more than ${NESTING_MAX} levels deep`);
  if (values <= VALUES_MAX) return undefined;
  if (!isClosed) return invalidBody("the body is not valid JSON: it ends before its brackets are closed");
  const detail = `the ${what} has more than the limit of ${VALUES_MAX} values and field names`;
  return { ok: false, problem: problem("too-large", detail) };
}

/** Decodes the text again when it is needed, so that it doesn't take up memory for the rest of the request. */
export function withoutText(value: unknown, bytes: Uint8Array): JsonBody {
  return {
    value,
    bytes,
    get text() {
      return decodeText(bytes);
    },
  };
}

/** Parses UTF-8 without checking its limits. */
export function parseUnchecked(bytes: Uint8Array): Result<JsonBody> {
  if (bytes.length === 0) return invalidBody("the body is empty; it must be a JSON object");
  try {
    const text = decodeText(bytes);
    const value = parseJsonText(text);
    return {
      ok: true,
      value: bytes.length > SMALL_BYTES_MAX ? withoutText(value, bytes) : { value, text, bytes },
    };
  } catch (error) {
    return invalidJson(bytes, error);
  }
}

export function invalidJson(bytes: Uint8Array, error: unknown): Failure {
  const cause = error instanceof Error ? error.message : String(error);
  return invalidBody(`the body is not valid JSON: ${bodyMistake(bytes) ?? cause}`);
}

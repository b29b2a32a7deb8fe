/** Reads request bodies. Every body has a size limit. JSON is parsed regardless of the content type. */

import { decodeText, encodingOf, parseJsonText } from "../../api/json-file.ts";
import { type Problem, problem, type Result } from "../../api/problem.ts";
import { bodyMistake } from "./common-mistakes.ts";

const MIB = 1_048_576;
/** The limit for a batch of tasks, or a proof. */
export const BODY_BYTES_MAX = 5 * MIB;
/** The limit for one input, event or operation. */
export const ITEM_BYTES_MAX = MIB;
const SMALL_BODY_BYTES_MAX = 256 * 1_024;
const DISCARD_BYTES_MAX = 100 * MIB;
/** How much of an unread body we drain for an unauthenticated client. */
const ANONYMOUS_DISCARD_BYTES_MAX = MIB;

export interface JsonBody {
  readonly value: unknown;
  readonly text: string;
  readonly bytes: Uint8Array;
}

interface Failure {
  readonly ok: false;
  readonly problem: Problem;
}

function tooLarge(limit: number): Failure {
  const size = limit < MIB ? `${limit / 1_024} KiB` : `${limit / MIB} MiB`;
  const detail = `the request body is larger than the limit of ${size} for this route`;
  return { ok: false, problem: problem("too-large", detail) };
}

/**
 * Reads the rest of a body and drops it. If the server closed the connection while the client is still
 * sending, the client would see a broken pipe instead of the response.
 */
async function discard(
  reader: ReadableStreamDefaultReader<Uint8Array>,
  bytesMax: number = DISCARD_BYTES_MAX,
): Promise<void> {
  let size = 0;
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    size += part.value.byteLength;
    if (size > bytesMax) {
      await reader.cancel();
      return;
    }
  }
}

/** Discards a body that the handler did not read. */
export async function discardBody(request: Request, hasAccess: () => Promise<boolean>): Promise<void> {
  if (request.body === null || request.body.locked) return;
  const bytesMax = (await hasAccess()) ? DISCARD_BYTES_MAX : ANONYMOUS_DISCARD_BYTES_MAX;
  await discard((request.body as ReadableStream<Uint8Array>).getReader(), bytesMax);
}

async function readBytes(request: Request, limit: number): Promise<Uint8Array | undefined> {
  const announced = request.headers.get("content-length");
  if (announced !== null) {
    // We can trust Content-Length, because the runtime won't read past it.
    if (Number(announced) <= limit) return new Uint8Array(await request.arrayBuffer());
    await discardBody(request, async () => true);
    return undefined;
  }
  if (request.body === null) return new Uint8Array();
  const chunks: Uint8Array[] = [];
  let size = 0;
  const reader = (request.body as ReadableStream<Uint8Array>).getReader();
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    size += part.value.byteLength;
    if (size > limit) {
      await discard(reader);
      return undefined;
    }
    chunks.push(part.value);
  }
  const bytes = new Uint8Array(size);
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.byteLength;
  }
  return bytes;
}

export function invalidBody(detail: string): Failure {
  return { ok: false, problem: problem("invalid-request", detail, { errors: [{ pointer: "", detail }] }) };
}

function parse(received: Uint8Array, limit: number): Result<JsonBody> {
  try {
    const text = decodeText(received);
    const bytes = encodingOf(received) === "utf-8" ? received : new TextEncoder().encode(text);
    if (bytes.byteLength > limit) return tooLarge(limit);
    return { ok: true, value: { value: parseJsonText(text), text, bytes } };
  } catch (error) {
    const cause = error instanceof Error ? error.message : String(error);
    return invalidBody(`the body is not valid JSON: ${bodyMistake(received) ?? cause}`);
  }
}

/**
 * Reads a JSON body. Fails with 413 if it exceeds `limit` bytes, or with 400 if it isn't valid JSON.
 *
 * @param empty The value to use for an empty body. If omitted, an empty body is an error.
 */
export async function readJson(
  request: Request,
  limit: number = SMALL_BODY_BYTES_MAX,
  empty?: object,
): Promise<Result<JsonBody>> {
  const bytes = await readBytes(request, limit);
  if (bytes === undefined) return tooLarge(limit);
  if (bytes.byteLength === 0 && empty !== undefined)
    return { ok: true, value: { value: empty, text: "", bytes } };
  if (bytes.byteLength === 0) return invalidBody("the body is empty; it must be a JSON object");
  return parse(bytes, limit);
}

/**
 * Yields the lines of a body of any length, without line ends. Throws {@link UnreadableBody} if a line is
 * longer than `charactersMax` or the body is not UTF-8. Discards the rest of the body if the caller stops
 * early.
 */
export async function* linesOf(request: Request, charactersMax: number): AsyncGenerator<string> {
  if (request.body === null) return;
  const reader = (request.body as ReadableStream<Uint8Array>).getReader();
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
  const decode = (bytes?: Uint8Array): string => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      throw new UnreadableBody("the body is not UTF-8");
    }
  };
  let rest = "";
  try {
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      const lines = (rest + decode(part.value)).split("\n");
      rest = lines.pop() ?? "";
      yield* lines;
      if (rest.length > charactersMax)
        throw new UnreadableBody(`a line is longer than ${charactersMax} characters`);
    }
    rest += decode();
    if (rest !== "") yield rest;
  } finally {
    await discard(reader);
  }
}

export class UnreadableBody extends Error {}

/**
 * Tells Troika's answers from those of another server, such as a proxy without a route or a login page. The body decides wherever
 * there is one, because gateways also send `X-Request-ID`, and a user's own `fetch` may return nothing but Troika's bodies.
 */
import type { FieldError } from "../api/problem.ts";
import { isProblemCode } from "../api/problem-codes.ts";
import { isTransientStatus, retryAfterMs } from "./backoff.ts";
import { ClientError } from "./errors.ts";

export interface Content {
  readonly text: string;
  /** Undefined if the text is not JSON. */
  readonly value: unknown;
}

/** A field that Troika's answer has, or a test of the answer. The test of a streamed answer gets no content. */
export type Expected = string | Test;
type Test = (response: Response, content?: Content) => boolean;

const contents = new WeakMap<Response, Content>();

function parsed(text: string): Content {
  try {
    return { text, value: JSON.parse(text) };
  } catch {
    return { text, value: undefined };
  }
}

/** Reads and parses a body. Later calls get the same content. */
export async function contentOf(response: Response): Promise<Content> {
  const content = contents.get(response) ?? parsed(await response.text());
  contents.set(response, content);
  return content;
}

const ERROR_CHARACTERS_MAX = 2 ** 20;

/** Reads the body of an error. Another server's can have any length. */
export async function startOf(response: Response): Promise<Content> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let next = await reader?.read(); next?.value !== undefined; next = await reader?.read()) {
    text += next.value;
    if (text.length > ERROR_CHARACTERS_MAX) await reader?.cancel();
  }
  return parsed(text);
}

/** Whether a user's own `fetch` has made the response without a server, as in a test. Such a body may be abridged. */
const isMadeUp = ({ url, headers }: Response): boolean => !url && !headers.has("date");
const isStamped = (response: Response): boolean => response.headers.has("x-request-id") || isMadeUp(response);

export function isExpected(expected: Expected, response: Response, content?: Content): boolean {
  if (typeof expected !== "string") return expected(response, content);
  return content?.value !== undefined && (expected in Object(content.value) || isMadeUp(response));
}

export const NO_CONTENT: Expected = (response, content) =>
  response.status === 204 ? isStamped(response) : isMadeUp(response) && content?.value !== undefined;

/** For a stream, or an answer that has no field of its own. @param type a part of its content type */
export function ofType(type: string): Test {
  return (response, content) => {
    const given = response.headers.get("content-type") ?? "";
    if (!given.includes(type) && (!isMadeUp(response) || given.includes("html"))) return false;
    if (content === undefined) return true;
    return isStamped(response) && (type === "json" ? content.value !== undefined : content.text !== "");
  };
}

/** The SHA-256 of a downloaded file. */
export function hashOf({ headers }: Response): string | undefined {
  return /[0-9a-f]{64}/.exec(headers.get("etag") ?? "")?.[0];
}

export const FILE: Expected = (response) =>
  hashOf(response) !== undefined || (isMadeUp(response) && ofType("octet-stream")(response));

const PROXY_LIMIT =
  "a proxy in front of the cluster limits the size of requests; raise that limit to 100 MB (client_max_body_size in nginx)";

/** Cloudflare answers this, with the status 404, to a Worker that fetches another Worker of its account. */
const WORKER_TO_WORKER = /^error code: 1042\s*$/;
const USE_A_BINDING =
  "Cloudflare error 1042. From a Worker in the same account, pass a service binding to createClient as `binding`";

/** Says in one line what has answered. A page can repeat the request's headers, and the query of a login page can have a token too. */
function described({ status, headers, type }: Response, text: string, token: string | undefined): string {
  if (status === 413) return PROXY_LIMIT;
  if (WORKER_TO_WORKER.test(text)) return USE_A_BINDING;
  const location = status >= 300 && status < 400 ? headers.get("location") : null;
  if ((type as string) === "opaqueredirect") return "a redirect";
  const shown = location
    ? `a redirect to ${location.split("?")[0]}`
    : (/<title[^<>]*>([^<]+)/i.exec(text)?.[1] ?? text);
  const safe = token ? shown.replaceAll(token, "…") : shown;
  return (
    safe
      .replace(/[\s\p{Cc}]+/gu, " ")
      .trim()
      .slice(0, 200) || "an empty body"
  );
}

/** The error for a response that is no success: Troika's problem, or `unexpected-answer`. */
export function errorFrom(
  url: string,
  response: Response,
  { text, value }: Content,
  token?: string,
): ClientError {
  const { status } = response;
  const body: Readonly<Record<string, unknown>> = Object(value);
  // Cloudflare's error pages ask for a minute or two with 502 and 504, although the next request usually succeeds.
  const retry_after_ms =
    status === 429 || status === 503 ? retryAfterMs(response.headers.get("retry-after")) : undefined;
  const is_problem =
    body.type === undefined
      ? typeof body.retryable === "boolean" || isMadeUp(response)
      : body.type === `urn:troika:problem:${body.code}`;
  if (response.ok || !is_problem || !isProblemCode(body.code)) {
    return new ClientError({
      code: "unexpected-answer",
      status,
      message: `${url} returned HTTP ${status}, but not from Troika (check the address and any proxy): ${described(response, text, token)}`,
      // Some proxies answer 404 while they have no host.
      retryable: (status === 404 || isTransientStatus(status)) && !WORKER_TO_WORKER.test(text),
      retry_after_ms,
    });
  }
  return new ClientError({
    code: body.code,
    status,
    message: String(body.detail),
    retryable: body.retryable === true,
    request_id: typeof body.request_id === "string" ? body.request_id : undefined,
    founding_id: typeof body.founding_id === "string" ? body.founding_id : undefined,
    import_age_ms: typeof body.import_age_ms === "number" ? body.import_age_ms : undefined,
    errors: Array.isArray(body.errors) ? (body.errors as readonly FieldError[]) : undefined,
    retry_after_ms,
  });
}

/**
 * Distinguishes Troika's responses from those of other servers, such as a misconfigured proxy or a login
 * page. We go by the body whenever there is one, because gateways also send `X-Request-ID`, and a custom
 * `fetch` may return Troika's bodies without its headers.
 */
import type { FieldError } from "../api/problem.ts";
import { isProblemCode } from "../api/problem-codes.ts";
import { isTransientStatus, parseRetryAfterMs } from "./backoff.ts";
import { ClientError } from "./errors.ts";

export interface Content {
  readonly text: string;
  /** Undefined if the text is not JSON. */
  readonly value: unknown;
}

/**
 * How to recognize Troika's response: either a field that the body must contain, or a predicate. For a
 * streamed response, the predicate receives no content.
 */
export type Expected = string | Test;
type Test = (response: Response, content?: Content) => boolean;

const contents = new WeakMap<Response, Content>();

function parseContent(text: string): Content {
  try {
    return { text, value: JSON.parse(text) };
  } catch {
    return { text, value: undefined };
  }
}

/** Reads and parses a response body. The result is cached, so this can be called more than once. */
export async function readContent(response: Response): Promise<Content> {
  const content = contents.get(response) ?? parseContent(await response.text());
  contents.set(response, content);
  return content;
}

const ERROR_CHARACTERS_MAX = 2 ** 20;

/**
 * Reads the start of an error response. We limit the size, because another server's response could be
 * arbitrarily long.
 */
export async function readErrorBody(response: Response): Promise<Content> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let next = await reader?.read(); next?.value !== undefined; next = await reader?.read()) {
    text += next.value;
    if (text.length > ERROR_CHARACTERS_MAX) await reader?.cancel();
  }
  return parseContent(text);
}

/**
 * Whether a custom `fetch` constructed the response without a server, as a test mock would. Its body may omit
 * fields.
 */
const isMocked = ({ url, headers }: Response): boolean => !url && !headers.has("date");
const hasRequestId = (response: Response): boolean =>
  response.headers.has("x-request-id") || isMocked(response);

export function isExpected(expected: Expected, response: Response, content?: Content): boolean {
  if (typeof expected !== "string") return expected(response, content);
  return content?.value !== undefined && (expected in Object(content.value) || isMocked(response));
}

export const NO_CONTENT: Expected = (response, content) =>
  response.status === 204 ? hasRequestId(response) : isMocked(response) && content?.value !== undefined;

/**
 * Recognizes a response by its content type. Use this for streams, and for bodies without a distinctive
 * field.
 *
 * @param type A substring of the expected content type.
 */
export function ofType(type: string): Test {
  return (response, content) => {
    const given = response.headers.get("content-type") ?? "";
    if (!given.includes(type) && (!isMocked(response) || given.includes("html"))) return false;
    if (content === undefined) return true;
    return hasRequestId(response) && (type === "json" ? content.value !== undefined : content.text !== "");
  };
}

/** Extracts a downloaded file's SHA-256 from its ETag. */
export function hashOf({ headers }: Response): string | undefined {
  return /[0-9a-f]{64}/.exec(headers.get("etag") ?? "")?.[0];
}

export const FILE: Expected = (response) =>
  hashOf(response) !== undefined || (isMocked(response) && ofType("octet-stream")(response));

const PROXY_LIMIT =
  "a proxy in front of the cluster limits the size of requests; raise that limit to 100 MB (client_max_body_size in nginx)";

/**
 * The body of the 404 that Cloudflare returns when a Worker fetches another Worker in the same account, and
 * briefly for any request to a new address.
 */
const WORKER_TO_WORKER = /^error code: 1042\s*$/;
const EXPLANATION_OF_1042 =
  "Cloudflare error 1042. A new address can return this for about a minute. From a Worker in the same account, pass a service binding to createClient as `binding`";

/**
 * Summarizes an unexpected response in one line. We redact the token and drop a redirect's query string,
 * because a page may echo the request's headers, and a login URL may contain a token too.
 */
function describeResponse(
  { status, headers, type }: Response,
  text: string,
  token: string | undefined,
): string {
  if (status === 413) return PROXY_LIMIT;
  if (WORKER_TO_WORKER.test(text)) return EXPLANATION_OF_1042;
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

/** Suggests the origin of an address that has a path, because people often copy the dashboard's address. */
export function originAdvice(url: string): string {
  const [, origin] = /^(https?:\/\/[^/?#]+)[/?#]/i.exec(url) ?? [];
  return origin === undefined ? "" : `; try the address without its path: ${origin}`;
}

/**
 * Converts an unsuccessful response into an error with Troika's code, or `unexpected-answer` if it didn't
 * come from Troika.
 *
 * @param advice Appended to the message of `unexpected-answer`.
 */
export function errorFrom(
  url: string,
  response: Response,
  { text, value }: Content,
  token?: string,
  advice = "",
): ClientError {
  const { status } = response;
  const body: Readonly<Record<string, unknown>> = Object(value);
  // Ignore Retry-After for other statuses. Cloudflare's 502 and 504 pages ask for a minute or two, even
  // though the next request usually succeeds.
  const retryAfterMs =
    status === 429 || status === 503 ? parseRetryAfterMs(response.headers.get("retry-after")) : undefined;
  const isProblem =
    body.type === undefined
      ? typeof body.retryable === "boolean" || isMocked(response)
      : body.type === `urn:troika:problem:${body.code}`;
  if (response.ok || !isProblem || !isProblemCode(body.code)) {
    return new ClientError({
      code: "unexpected-answer",
      status,
      message: `${url} returned HTTP ${status}, but not from Troika (check the address and any proxy): ${describeResponse(response, text, token)}${advice}`,
      // Some proxies return 404 while they have no backend available.
      retryable: (status === 404 || isTransientStatus(status)) && !WORKER_TO_WORKER.test(text),
      retry_after_ms: retryAfterMs,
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
    wrong_prover: body.wrong_prover === true || undefined,
    pairing_failed: body.pairing_failed === true || undefined,
    errors: Array.isArray(body.errors) ? (body.errors as readonly FieldError[]) : undefined,
    retry_after_ms: retryAfterMs,
  });
}

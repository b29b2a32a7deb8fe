/**
 * Canned responses from proxies and gateways, for the relays to send. The Cloudflare ones are based on its
 * documentation: "Error responses" for the edge, and the pages on Access and challenges.
 */
import type { RecordedRequest, Reply } from "./relays.ts";

const page = (title: string) =>
  `<!DOCTYPE html>\n<html><head><style>${"body { margin: 0 } ".repeat(20)}</style><title>${title}</title></head></html>`;
const HTML = { "content-type": "text/html; charset=utf-8" };
const JSON_TYPE = { "content-type": "application/json" };
const CLOUDFLARE = { server: "cloudflare", "cf-ray": "8f1c2d3e4a5b6c7d-FRA" };

const RETRY_AFTER_S = { 500: 30, 502: 60, 504: 120, 520: 60, 522: 120, 524: 120 } as const;

/**
 * Returns a Cloudflare edge error: an HTML page, or problem details (RFC 9457) if the request accepts JSON.
 */
export function edgeError(
  status: keyof typeof RETRY_AFTER_S,
  { headers: { accept = "" } }: RecordedRequest,
): Reply {
  const retryAfter = RETRY_AFTER_S[status];
  const headers = { ...CLOUDFLARE, "retry-after": String(retryAfter) };
  const title = `Error ${status}`;
  if (!accept.includes("json")) return { status, headers: { ...headers, ...HTML }, body: page(title) };
  const type = `https://docs.example/error-${status}/`;
  const detail = "The origin has given no valid response.";
  const body = { type, title, status, detail, error_code: status, retryable: true, retry_after: retryAfter };
  return { status, headers: { ...headers, ...JSON_TYPE }, body: JSON.stringify(body) };
}

/**
 * Returns Cloudflare Access's response to a request without its cookie: a redirect to a login page on another
 * origin, with a signed token in the query.
 */
export function accessRedirect(loginOrigin: string): Reply {
  const location = `${loginOrigin}/cdn-cgi/access/login/troika.example?meta=SIGNED-TOKEN&redirect_url=%2F`;
  return { status: 302, headers: { ...CLOUDFLARE, ...HTML, location }, body: page("302 Found") };
}

export const LOGIN_PAGE: Reply = { status: 200, headers: HTML, body: page("Sign in to Access") };

/** Non-retryable responses, each paired with the text that the client's error must include. */
export const NON_RETRYABLE_RESPONSES: readonly (readonly [Reply, string])[] = [
  // Caddy sends this for a hostname that has no configured site.
  [{ status: 200, headers: { server: "Caddy", "content-length": "0" } }, "empty"],
  [
    {
      status: 200,
      headers: { ...JSON_TYPE, "x-request-id": "of-the-gateway" },
      body: '{"message":"Healthy Connection"}',
    },
    "Healthy Connection",
  ],
  [{ status: 200, headers: { "content-type": "text/plain" }, body: "default\u001b[2J backend" }, "backend"],
  [{ status: 204 }, "empty"],
  [LOGIN_PAGE, "Sign in to Access"],
  // Bot Fight Mode responds with a challenge that only a browser can solve.
  [
    {
      status: 403,
      headers: { ...CLOUDFLARE, ...HTML, "cf-mitigated": "challenge" },
      body: page("Just a moment..."),
    },
    "Just a moment",
  ],
  [{ status: 401, headers: JSON_TYPE, body: '{"code":"unauthorized","detail":"no API key"}' }, "no API key"],
];

/** A gateway error that resembles Troika's own, because it also has `code` and `detail` fields. */
export const GATEWAY_BUSY: Reply = {
  status: 503,
  headers: JSON_TYPE,
  body: '{"code":"overloaded","detail":"no healthy upstream"}',
};

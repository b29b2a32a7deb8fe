/**
 * Controls which web pages may use the API. If tokens are configured, any page may, because it needs a token.
 * Without tokens, the API trusts every request to the loopback host, and any page in a browser on this
 * machine can send one. So only pages that were loaded from this machine may read responses or write.
 */
import { isLoopback } from "../../api/loopback.ts";
import { type Problem, problem } from "../../api/problem.ts";
import type { Configuration } from "../../config/configuration.ts";

const EXPOSED =
  "x-request-id, x-cache, location, retry-after, idempotency-replayed, x-raft-applied-index, etag, content-range, x-heartbeat-ms, x-latest-seq";

const PREFLIGHT: Readonly<Record<string, string>> = {
  "access-control-allow-methods": "GET, HEAD, POST, PUT, DELETE, OPTIONS",
  "access-control-allow-headers":
    "authorization, content-type, idempotency-key, prefer, x-request-id, last-event-id, range",
  "access-control-max-age": "86400",
};

type Page = "any" | "none" | "local" | "foreign";

function pageOf(request: Request, { tokens }: Pick<Configuration, "tokens">): Page {
  if (tokens !== undefined) return "any";
  const origin = request.headers.get("origin");
  if (origin === null) return "none";
  const { hostname } = URL.parse(origin) ?? {};
  return hostname !== undefined && isLoopback(hostname) ? "local" : "foreign";
}

export function corsHeaders(
  request: Request,
  configuration: Pick<Configuration, "tokens">,
): Readonly<Record<string, string>> {
  const page = pageOf(request, configuration);
  const vary = page === "any" ? {} : { vary: "origin" };
  if (page === "foreign") return vary;
  const origin = page === "local" ? (request.headers.get("origin") ?? "") : "*";
  return {
    "access-control-allow-origin": origin,
    "access-control-expose-headers": EXPOSED,
    ...(request.method === "OPTIONS" ? PREFLIGHT : {}),
    ...vary,
  };
}

/**
 * Rejects writes from untrusted web pages. CORS headers alone aren't enough, because browsers send simple
 * POSTs without a preflight request.
 */
export function originProblem(
  request: Request,
  configuration: Pick<Configuration, "tokens">,
): Problem | undefined {
  if (request.method === "GET" || request.method === "HEAD") return undefined;
  if (pageOf(request, configuration) !== "foreign") return undefined;
  const detail = `web pages from ${request.headers.get("origin")} can't change data, because a cluster without tokens trusts only pages from its own machine; set TROIKA_TOKENS to allow others`;
  return problem("origin-not-allowed", detail);
}

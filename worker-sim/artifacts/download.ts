/** Sends a GET request for an artifact. Follows redirects, and checks that every destination is allowed. */
import type { IncomingMessage } from "node:http";
import * as http from "node:http";
import * as https from "node:https";
import { AwsV4Signer } from "aws4fetch";
import { isTransientStatus, parseRetryAfterMs } from "../../src/client/backoff.ts";
import { DISTANT_CONNECTION } from "../../src/client/node-fetch.ts";
import { type DownloadRules, type Route, routeTo } from "./hosts.ts";
import { ArtifactProblem } from "./problem.ts";
import { tunnelTo } from "./proxy.ts";

const REDIRECTS_MAX = 5;
/** A connection is considered dead after this long without data. */
const IDLE_MS = 20_000;
/**
 * HTTP statuses that mean this pool's credentials were rejected. A pool with different credentials may still
 * succeed. The list includes 400 because S3 returns it for an expired session token.
 */
const CREDENTIALS_REFUSED: readonly number[] = [400, 401, 403, 407];
const REFUSAL_LENGTH_MAX = 2_000;
/**
 * Node error codes that retrying won't fix: an unknown host name, or a certificate that this machine doesn't
 * trust.
 */
const PERMANENT_ERROR_CODES = /ENOTFOUND|CERT|UNABLE_TO_VERIFY/;

export interface Download {
  /** The response body. Iterating over it throws an {@link ArtifactProblem} if the connection breaks. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** The file offset at which `chunks` starts. It is 0 if the server doesn't support resuming. */
  readonly start: number;
  /** The file's total size, if the server reports it. */
  readonly length?: number | undefined;
  /** The Content-Encoding, if the server compressed the file even though we asked it not to. */
  readonly encoding?: string | undefined;
}

export interface DownloadOptions {
  readonly rules: DownloadRules;
  readonly signal: AbortSignal;
}

/** Starts downloading the URL `registered` at byte offset `from`. Rejects with `ArtifactProblem`. */
export async function download(
  registered: string,
  from: number,
  { rules, signal }: DownloadOptions,
): Promise<Download> {
  const first = new URL(registered);
  let url = first;
  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    const route = routeTo(url, first, rules);
    const response = await get(url, from, route, signal).catch((error: unknown) => {
      throw signal.aborted || error instanceof ArtifactProblem ? error : connectionError(url.href, error);
    });
    const { statusCode: status = 0, headers } = response;
    const { "content-encoding": encoding, "content-length": length, location = "" } = headers;
    const body = { chunks: chunksOf(response, url), ...(encoding !== "identity" && { encoding }) };
    if (status === 200) return { ...body, start: 0, ...(length && { length: Number(length) }) };
    if (status === 206 && headers["content-range"]?.startsWith(`bytes ${from}-`))
      return { ...body, start: from };
    if (CREDENTIALS_REFUSED.includes(status)) throw await credentialsError(url, route, response);
    response.destroy();
    // The server's file is shorter than our partial download, so it must be a different file. Start over.
    if (status === 416 && from > 0) return download(registered, 0, { rules, signal });
    if (status < 300 || status >= 400 || !URL.canParse(location, url.href)) throw statusError(url, response);
    url = new URL(location, url);
  }
  throw new ArtifactProblem(registered, `more than ${REDIRECTS_MAX} redirects. Register the final URL.`);
}

async function* chunksOf(body: IncomingMessage, { href }: URL): AsyncGenerator<Buffer, void> {
  try {
    for await (const chunk of body) yield chunk;
  } catch (error) {
    throw connectionError(href, error);
  }
}

async function get(url: URL, from: number, route: Route, signal: AbortSignal): Promise<IncomingMessage> {
  const { get } = url.protocol === "https:" ? https : http;
  const range = from > 0 ? { range: `bytes=${from}-` } : {};
  const headers = {
    host: url.host,
    "accept-encoding": "identity",
    "user-agent": "troika-pool",
    ...range,
    ...(await credentials(url, route)),
  };
  const { proxy, lookup } = route;
  const tunnel = proxy && (await tunnelTo(url, { proxy, lookup, signal, timeout: IDLE_MS }));
  // The global agent is never used, because with NODE_USE_ENV_PROXY it would bypass `lookup`.
  const connection = tunnel
    ? { createConnection: () => tunnel }
    : { agent: false, ...DISTANT_CONNECTION, ...(lookup && { lookup }) };
  return new Promise((resolve, reject) => {
    const request = get(url, { headers, signal, timeout: IDLE_MS, ...connection });
    request.setTimeout(IDLE_MS, () => request.destroy(new Error(`no data for ${IDLE_MS / 1_000} s`)));
    request.on("response", resolve);
    request.on("error", reject);
    // If the server switches protocols, the request emits neither of these events.
    request.on("close", () => reject(new Error("the server sent no usable response")));
  });
}

/**
 * Returns the S3 credentials to sign with. A presigned URL gets none, because S3 rejects a request with two
 * signatures.
 */
function keyFor({ search }: URL, { s3 }: Route): Route["s3"] {
  return /[?&](?:X-Amz-)?Signature=/i.test(search) ? undefined : s3;
}

async function credentials(url: URL, route: Route): Promise<Readonly<Record<string, string>>> {
  const { headers } = route;
  const s3 = keyFor(url, route);
  if (s3 === undefined) return headers;
  const signed = await new AwsV4Signer({
    url: url.href,
    headers,
    service: "s3",
    accessKeyId: s3.access_key_id,
    secretAccessKey: s3.secret_access_key,
    ...(s3.session_token && { sessionToken: s3.session_token }),
    ...(s3.region && { region: s3.region }),
  }).sign();
  return Object.fromEntries(signed.headers);
}

export function connectionError(url: string, cause: unknown): ArtifactProblem {
  const { code = "", message } = Object(cause) as NodeJS.ErrnoException;
  const failed = `the connection failed (${message || code || cause})`;
  if (PERMANENT_ERROR_CODES.test(code)) {
    return new ArtifactProblem(
      url,
      `${failed}. ${code === "ENOTFOUND" ? "Check the URL's host name and this machine's DNS" : "Check the server's certificate. If it comes from a private CA, set NODE_EXTRA_CA_CERTS"}.`,
      { cause },
    );
  }
  return new ArtifactProblem(url, `${failed}. The pool will resume the download.`, {
    fault: "transient",
    cause,
  });
}

/**
 * Builds the error for rejected credentials. It includes only S3's error code, because the rest of the
 * response can contain the access key ID and the session token.
 */
async function credentialsError(url: URL, route: Route, response: IncomingMessage): Promise<ArtifactProblem> {
  let body = "";
  try {
    for await (const chunk of response) {
      body += chunk;
      if (body.length >= REFUSAL_LENGTH_MAX) break;
    }
  } catch {
    // The status code is enough if we can't read the body.
  }
  const [, code] = /<Code>(\w{1,64})<\/Code>/.exec(body) ?? [];
  const summary = `the server returned ${response.statusCode}${code === undefined ? "" : ` (${code})`}`;
  const plus = url.pathname.includes("+")
    ? " Write + in the URL as %2B, or as %20 if it stands for a space."
    : "";
  const message =
    keyFor(url, route) === undefined
      ? `${summary}. Add the credentials of "${url.host}" to "hosts" in this pool's PROVERS_FILE, or renew the URL if its signature has expired.`
      : `${summary} to a signed request.${plus} Check the key and the "region" of "${url.host}" in this pool's PROVERS_FILE.`;
  return new ArtifactProblem(url.href, message, { gone: true });
}

function statusError(url: URL, { statusCode: status = 0, headers }: IncomingMessage): ArtifactProblem {
  const summary = `the server returned ${status}`;
  if (isTransientStatus(status)) {
    const retryAfterMs = parseRetryAfterMs(headers["retry-after"]);
    return new ArtifactProblem(url.href, `${summary}. The pool will retry.`, {
      fault: "transient",
      retry_after_ms: retryAfterMs,
    });
  }
  return new ArtifactProblem(url.href, `${summary}. Check the URL.`, { fault: "task" });
}

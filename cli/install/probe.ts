/** Identifies the server at an address. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { get as getHttp, type IncomingMessage } from "node:http";
import { get as getHttps } from "node:https";
import { TLSSocket } from "node:tls";

const RESPONSE_MS = 10_000;
const BODY_LENGTH_MAX = 65_536;

/**
 * Long enough for a host without a quorum, which takes about two seconds, but short enough that an offline
 * machine doesn't stall the command.
 */
const HEALTH_MS = 5_000;

export interface Probed {
  readonly status: number;
  readonly body: string;
  /** The certificate that the server presented, in PEM format. */
  readonly certificate: string | undefined;
  /** Checks whether the server presented this certificate, which proves that it has the private key. */
  readonly shows: (certificate: string | undefined) => boolean;
}

/**
 * Sends an unauthenticated GET request, and rejects if there is no response. Accepts any certificate, so that
 * the caller can inspect it.
 */
export async function probe(url: string, timeoutMs = RESPONSE_MS): Promise<Probed> {
  const options = { agent: false, rejectUnauthorized: false, signal: AbortSignal.timeout(timeoutMs) };
  const request = (url.startsWith("https:") ? getHttps : getHttp)(url, options).on("error", () => {});
  const [response] = (await once(request, "response")) as [IncomingMessage];
  const shown = response.socket instanceof TLSSocket ? response.socket.getPeerX509Certificate() : undefined;
  let body = "";
  for await (const chunk of response) {
    body += chunk;
    if (body.length > BODY_LENGTH_MAX) break;
  }
  return {
    status: response.statusCode ?? 0,
    body,
    certificate: shown?.toString(),
    shows: (pem) => pem !== undefined && new X509Certificate(pem).fingerprint256 === shown?.fingerprint256,
  };
}

export interface HostIdentity {
  readonly host: string | undefined;
  readonly founding_id: string | undefined;
}

/**
 * Identifies the host and cluster at `url`, or returns undefined if no cluster member responds. DNS names and
 * certificates aren't enough, because hosts share them, even across a restore.
 *
 * The response isn't authenticated, so never use it to decide where to send a secret.
 */
export async function identityAt(url: string): Promise<HostIdentity | undefined> {
  const health = await probe(`${url}/health`, HEALTH_MS)
    .then(({ body }) => JSON.parse(body))
    .catch(() => undefined);
  const isMember = typeof health?.raft?.role === "string" && health.raft.role !== "blank";
  return isMember ? { host: health.host, founding_id: health.raft.founding_id } : undefined;
}

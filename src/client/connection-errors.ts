/** Classifies the errors that Node reports for a failed connection, and explains them in plain words. */
import { isLoopback } from "../api/loopback.ts";

const CODES = {
  refused: /^ECONNREFUSED$/,
  "unknown-host": /^ENOTFOUND$/,
  "dns-failure": /^EAI_/,
  "no-route": /^E(HOST|NET)UNREACH$/,
  timeout: /^(ETIMEDOUT|UND_ERR_CONNECT_TIMEOUT)$/,
  closed: /^(ECONNRESET|EPIPE|UND_ERR_SOCKET)$/,
  "not-http": /^HPE_|^HTTPParserError$/,
  "not-https": /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/,
  "unknown-ca": /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF_SIGNATURE)/,
  "certificate-dates": /^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/,
  "certificate-name": /^ERR_TLS_CERT_ALTNAME_INVALID$/,
  tls: /^ERR_SSL_/,
} as const;

export type ConnectionFailure = keyof typeof CODES;

/**
 * Returns the underlying socket error. Node's `fetch` reports only "fetch failed", and puts the real error in
 * `cause`.
 */
function socketError(error: unknown): Partial<Record<"code" | "name" | "message" | "reason", string>> {
  return Object(Object(error).cause ?? error);
}

/** Classifies an error from `fetch` or from a socket. Returns undefined for any other error. */
export function connectionFailure(error: unknown): ConnectionFailure | undefined {
  const { code, name } = socketError(error);
  return (Object.keys(CODES) as ConnectionFailure[]).find((kind) => CODES[kind].test(String(code ?? name)));
}

/**
 * Whether the only address is a local server that doesn't speak HTTPS, so that retrying is pointless. On a
 * network, the same error may come from a temporary login page.
 */
export function isWrongLocalScheme(error: unknown, [url = "", ...others]: readonly string[]): boolean {
  return connectionFailure(error) === "not-https" && others.length === 0 && isLoopback(new URL(url).hostname);
}

function adviceForUnknownCa(): string {
  const { process } = Object(globalThis);
  if (!process?.env?.NODE_EXTRA_CA_CERTS)
    return "Set NODE_EXTRA_CA_CERTS to the path of the CA's certificate, such as ca.pem";
  if (process.getBuiltinModule?.("tls").getCACertificates?.("extra").length > 0)
    return "The file in NODE_EXTRA_CA_CERTS doesn't contain that CA. Add its certificate to the file, even if the operating system already trusts it";
  return "NODE_EXTRA_CA_CERTS is set, but Node reads it only at startup. Set it in the shell or service that starts Node instead of in .env, and check its path";
}

/**
 * Returns the names that the server's certificate is valid for. Node's own message omits the DNS names if we
 * connected by IP address.
 */
function certificateNames(error: unknown): string | undefined {
  return Object(socketError(error)).cert?.subjectaltname?.replaceAll(/DNS:|IP Address:/g, "");
}

/** Explains why a request failed. With the request's `url`, it also suggests the right scheme. */
export function reasonOf(error: unknown, url = ""): string {
  const { code, message, reason } = socketError(error);
  const tryHttps = url.startsWith("http:") ? `. If it uses HTTPS, use https${url.slice(4)}` : "";
  switch (connectionFailure(error)) {
    case "refused":
      return "the connection was refused. Check the address, and that the server is running";
    case "unknown-host":
      return "the host name wasn't found. Check its spelling";
    case "dns-failure":
      return "the DNS lookup failed. Check the host name and your network";
    case "no-route":
      return "there is no route to the host. Check the address and your network";
    case "timeout":
      return "the connection timed out. Check the address and any firewall";
    case "closed":
      return `the server closed the connection${tryHttps}`;
    case "not-http":
      return `the server's response isn't HTTP. Check the port${tryHttps}`;
    case "not-https":
      if (URL.canParse(url) && !isLoopback(new URL(url).hostname))
        return "the server doesn't use HTTPS. Check the port";
      return `the server doesn't use HTTPS. For a local cluster, use http://${url.slice("https://".length)}`;
    case "unknown-ca":
      return `its certificate is from an unknown CA. ${adviceForUnknownCa()}`;
    case "certificate-dates":
      return "its certificate has expired or isn't valid yet. Renew it, or correct this machine's clock";
    case "certificate-name":
      return `its certificate is for a different host name. Use a name that it lists (${certificateNames(error) ?? reason})`;
    case "tls":
      return `the TLS connection failed (${reason ?? code})`;
    default:
      return String(message || code || Object(error).message || error);
  }
}

/** Whether the connection failed before any part of the request could be sent. */
export function neverConnected(error: unknown): boolean {
  return ["refused", "unknown-host", "unknown-ca"].includes(connectionFailure(error) ?? "");
}

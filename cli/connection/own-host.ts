/**
 * Lets the CLI and the backup job connect to the host installed on this machine, regardless of its
 * certificate and DNS records.
 *
 * They use the host's local address, which a publicly trusted certificate doesn't cover. At that one address,
 * we therefore also accept the exact certificate that the host saved when it started. The TLS handshake
 * proves that the server has the matching private key. Every other certificate and address is verified as
 * usual.
 */
import { X509Certificate } from "node:crypto";
import { closeSync, constants, existsSync, openSync, readSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { bareHost } from "../../process/addresses.ts";
import { readText } from "../../process/files/read-json.ts";
import { setConnector } from "../../src/client/node-fetch.ts";
import { type Paths, SERVED_CERTIFICATE } from "../system/paths.ts";

const HANDSHAKE_MS = 10_000;
const CERTIFICATE_BYTES_MAX = 65_536;

/**
 * Returns the certificate that the host saved at its last startup. The backup job can't switch to the
 * service's user, so we read the file as root, with flags that are safe even if the service has replaced it
 * with a symlink or a pipe.
 */
function servedCertificate(paths: Paths): X509Certificate | undefined {
  const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
  let descriptor: number | undefined;
  try {
    descriptor = openSync(
      join(paths.host, SERVED_CERTIFICATE.certificate),
      O_RDONLY | O_NOFOLLOW | O_NONBLOCK,
    );
    const bytes = Buffer.alloc(CERTIFICATE_BYTES_MAX);
    return new X509Certificate(bytes.subarray(0, readSync(descriptor, bytes)));
  } catch {
    return undefined;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/**
 * Opens a TLS connection, and resolves only after authenticating the server, so that no request can reach an
 * impostor.
 */
function connectToHost(url: URL, paths: Paths): Promise<TLSSocket> {
  const host = bareHost(url);
  return new Promise((resolve, reject) => {
    const socket = connect({
      host,
      port: Number(url.port || 443),
      ...(isIP(host) === 0 && { servername: host }),
      rejectUnauthorized: false,
    });
    const timer = setTimeout(() => socket.destroy(new Error("the TLS handshake timed out")), HANDSHAKE_MS);
    socket
      .setNoDelay()
      .on("error", reject)
      .once("close", () => clearTimeout(timer));
    socket.once("secureConnect", () => {
      clearTimeout(timer);
      const presented = socket.getPeerX509Certificate();
      // The file is read for each connection, because a renewal can restart the host during a long backup.
      if (socket.authorized || (presented && servedCertificate(paths)?.raw.equals(presented.raw)))
        resolve(socket);
      else
        socket.destroy(
          new Error(
            `the server's certificate isn't this host's (${socket.authorizationError}). Check that no other program uses the port, and run \`sudo troika hosts install\``,
          ),
        );
    });
  });
}

/**
 * Makes this process trust the local host's certificate. The address comes from root's credentials, so the
 * service can't tamper with it.
 */
export function trustOwnHost(paths: Paths): void {
  const file = join(paths.admin, "url");
  const url = existsSync(file) ? URL.parse(readText(file).trim()) : null;
  if (url?.protocol === "https:") setConnector(url.origin, () => connectToHost(url, paths));
}

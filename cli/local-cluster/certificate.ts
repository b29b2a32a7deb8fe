/**
 * Generates the certificates for `--https`. Clients trust the CA in `certificate.pem`, for example with
 * `curl --cacert`. The server uses a separate certificate signed by that CA, because rustls rejects a CA
 * certificate as a server certificate.
 */
import { X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Identity } from "../system/x509.ts";

const DAY_MS = 86_400_000;
const VALID_DAYS = 365;
/** How a container reaches this machine. Clients accept that name only with HTTPS. */
const DOCKER_HOST = "host.docker.internal";

/** Creates a server certificate, or a CA if there is no issuer. */
export async function makeCertificate(now: number, issuer?: Identity): Promise<Identity> {
  const { createIdentity } = await import("../system/x509.ts");
  return createIdentity({
    // The names must differ, or OpenSSL would treat the server certificate as self-signed.
    name: issuer === undefined ? "localhost" : "troika start",
    hostnames: ["localhost", "127.0.0.1", "::1", DOCKER_HOST],
    days: VALID_DAYS,
    now,
    ...(issuer && { issuer }),
  });
}

/** The server's key and certificate. */
export interface CertificateFiles extends Identity {
  /** The certificate that clients must trust, and its path. */
  readonly authority: string;
  readonly certificateFile: string;
}

/** Loads a key and certificate, and regenerates them if they are unusable or expire within a week. */
async function ensureIdentity(
  keyFile: string,
  certificateFile: string,
  now: number,
  issuer?: Identity,
): Promise<Identity> {
  try {
    const key = readFileSync(keyFile, "utf8");
    const certificate = readFileSync(certificateFile, "utf8");
    const parsed = new X509Certificate(certificate);
    const isUsable =
      issuer === undefined ||
      (parsed.verify(new X509Certificate(issuer.certificate).publicKey) && parsed.checkHost(DOCKER_HOST));
    if (isUsable && parsed.validToDate.getTime() > now + 7 * DAY_MS) return { key, certificate };
  } catch {
    // A file is missing or damaged.
  }
  const made = await makeCertificate(now, issuer);
  writeFileSync(keyFile, made.key, { mode: 0o600 });
  writeFileSync(certificateFile, made.certificate);
  return made;
}

/**
 * Loads or creates the CA and the server certificate. State from older releases contains only the CA, which
 * we reuse so that clients keep trusting it.
 */
export async function ensureCertificate(directory: string, now: number): Promise<CertificateFiles> {
  mkdirSync(directory, { recursive: true });
  const file = (name: string): string => join(directory, name);
  const certificateFile = file("certificate.pem");
  const authority = await ensureIdentity(file("key.pem"), certificateFile, now);
  // If the certificate isn't a CA, serve it directly. The user may have supplied their own, for example from
  // mkcert.
  const server = new X509Certificate(authority.certificate).ca
    ? await ensureIdentity(file("server-key.pem"), file("server.pem"), now, authority)
    : authority;
  return { ...server, authority: authority.certificate, certificateFile };
}

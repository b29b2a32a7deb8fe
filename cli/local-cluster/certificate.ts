/**
 * The certificates for `--https`. Clients trust `certificate.pem`, for example with `curl --cacert`. That file is an authority, and
 * the server presents another certificate signed by it, because rustls refuses a server's certificate that is an authority itself.
 */
import { X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Identity } from "../system/x509.ts";

const DAY_MS = 86_400_000;
const VALID_DAYS = 365;

/** Without an issuer, this makes the authority. */
export async function makeCertificate(now: number, issuer?: Identity): Promise<Identity> {
  const { createIdentity } = await import("../system/x509.ts");
  return createIdentity({
    // OpenSSL takes a certificate with its issuer's name for a self-signed one.
    name: issuer === undefined ? "localhost" : "troika start",
    hostnames: ["localhost", "127.0.0.1", "::1"],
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

/** Reads an identity from two files. It makes a new one if they are unusable, or if the certificate expires within a week. */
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
    const isSigned = issuer === undefined || parsed.verify(new X509Certificate(issuer.certificate).publicKey);
    if (isSigned && parsed.validToDate.getTime() > now + 7 * DAY_MS) return { key, certificate };
  } catch {
    // A file is missing or damaged.
  }
  const made = await makeCertificate(now, issuer);
  writeFileSync(keyFile, made.key, { mode: 0o600 });
  writeFileSync(certificateFile, made.certificate);
  return made;
}

/** The state of an earlier release has only the authority. It is kept, so that whoever trusts it needs no change. */
export async function ensureCertificate(directory: string, now: number): Promise<CertificateFiles> {
  mkdirSync(directory, { recursive: true });
  const file = (name: string): string => join(directory, name);
  const certificateFile = file("certificate.pem");
  const authority = await ensureIdentity(file("key.pem"), certificateFile, now);
  // A user may have put a server's certificate there, for example from mkcert.
  const server = new X509Certificate(authority.certificate).ca
    ? await ensureIdentity(file("server-key.pem"), file("server.pem"), now, authority)
    : authority;
  return { ...server, authority: authority.certificate, certificateFile };
}

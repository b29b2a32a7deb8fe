/** A self-signed certificate for localhost, for `--https`. Clients trust it with `curl --cacert`. */
import { X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Identity } from "../x509.ts";

const DAY_MS = 86_400_000;
const VALID_DAYS = 365;

export async function makeCertificate(now: number): Promise<Identity> {
  const { createIdentity } = await import("../x509.ts");
  return createIdentity({
    name: "localhost",
    hostnames: ["localhost", "127.0.0.1", "::1"],
    days: VALID_DAYS,
    now,
  });
}

export interface CertificateFiles extends Identity {
  readonly certificateFile: string;
}

/** The certificate in `directory`. It is created if there is none, or if it expires within a week. */
export async function ensureCertificate(directory: string, now: number): Promise<CertificateFiles> {
  const keyFile = join(directory, "key.pem");
  const certificateFile = join(directory, "certificate.pem");
  try {
    const key = readFileSync(keyFile, "utf8");
    const certificate = readFileSync(certificateFile, "utf8");
    const { validToDate } = new X509Certificate(certificate);
    if (validToDate.getTime() > now + 7 * DAY_MS) return { certificateFile, key, certificate };
  } catch {
    // A file is missing or damaged.
  }
  mkdirSync(directory, { recursive: true });
  const made = await makeCertificate(now);
  writeFileSync(keyFile, made.key, { mode: 0o600 });
  writeFileSync(certificateFile, made.certificate);
  return { certificateFile, ...made };
}

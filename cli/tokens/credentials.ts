/**
 * A credentials directory contains everything needed to connect to a cluster: `url`, `token` and optionally
 * `ca.pem`. The Kubernetes secret has the same layout.
 */
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { addresses } from "../../process/addresses.ts";
import { readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";

export interface Credentials {
  /** The cluster's addresses, separated by commas. */
  readonly url: string;
  readonly token: string;
  /** The cluster's CA certificate, if it has its own CA. */
  readonly authority: string | undefined;
}

/** Reads the certificates from a PEM file, dropping any private key. */
export function readCertificates(path: string): string {
  const found = readText(path).match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [""];
  try {
    return found.map((pem) => new X509Certificate(pem.replaceAll(/\s*[\r\n]\s*/g, "\n")).toString()).join("");
  } catch {
    throw new Problem(`${path} must contain certificates in PEM format.`);
  }
}

export function readCredentials(directory: string): Credentials {
  const [url, token, authority] = [
    join(directory, "url"),
    join(directory, "token"),
    join(directory, "ca.pem"),
  ];
  if (!existsSync(directory))
    throw new Problem(
      `${directory} doesn't exist, or this user cannot read it. Specify a directory that \`troika token --out\` created.`,
    );
  if (![url, token].every(existsSync))
    throw new Problem(
      `${directory} must be a directory with the files url and token, which \`troika token --out\` writes.`,
    );
  const secret = readText(token).trim();
  if (!/^[!-~]+$/.test(secret)) throw new Problem(`${token} must contain one token and nothing else.`);
  const urls = readText(url).trim().replaceAll(/\s+/g, ",");
  // Don't include the contents in the error, in case they are actually the token.
  if (!urls.startsWith("http")) throw new Problem(`${url} must contain the cluster's addresses.`);
  return {
    url: addresses(url, urls).join(","),
    token: secret,
    authority: existsSync(authority) ? readCertificates(authority) : undefined,
  };
}

/**
 * Returns the files for a credentials directory. We add no trailing newlines, which Kubernetes would include
 * in environment variables.
 */
export function credentialFiles({ url, token, authority }: Credentials): Readonly<Record<string, string>> {
  return { url, token, ...(authority !== undefined && { "ca.pem": authority }) };
}

/** Returns the environment variables that make a command use the credentials in `directory`. */
export function credentialVariables(directory: string): Readonly<Record<string, string>> {
  const { url, authority } = readCredentials(directory);
  return {
    TROIKA_URL: url,
    TROIKA_TOKEN_FILE: join(directory, "token"),
    ...(authority !== undefined && { NODE_EXTRA_CA_CERTS: join(directory, "ca.pem") }),
  };
}

export function trustCa({ authority }: Credentials): void {
  if (authority !== undefined) setDefaultCACertificates([...getCACertificates("default"), authority]);
}

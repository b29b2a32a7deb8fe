/** A small certificate authority for the hosts of one cluster. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { writeAtomically } from "../../process/files/atomic-write.ts";
import { readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";
import { DAY_MS } from "../../src/config/variables.ts";
import { createIdentity, type Identity } from "../system/x509.ts";

const CA_DAYS = 3_650;
/** The lifetime of a host certificate. Apple platforms reject anything longer. */
const HOST_DAYS = 825;
/** RFC 5280 sets this limit as `ub-common-name`. */
const NAME_LENGTH_MAX = 64;
/**
 * Matches the subject of a CA created by `hosts init`. After a restore, it still contains the old cluster's
 * name.
 */
const OWN_SUBJECT = /^CN=(Troika cluster .+)$/;

async function write(directory: string, name: string, { key, certificate }: Identity): Promise<void> {
  mkdirSync(directory, { recursive: true });
  await writeAtomically(new Map([[join(directory, `${name}.key`), key]]), 0o600);
  await writeAtomically(new Map([[join(directory, `${name}.pem`), certificate]]));
}

function readCa(directory: string): Identity {
  const [key, text] = [readText(join(directory, "ca.key")), readText(join(directory, "ca.pem"))];
  try {
    const certificate = new X509Certificate(text);
    if (certificate.checkPrivateKey(createPrivateKey(key)))
      return { key, certificate: certificate.toString() };
  } catch {
    // Fall through to our own error, which is more helpful than OpenSSL's.
  }
  throw new Problem(
    `In ${directory}, ca.pem must be a certificate, and ca.key must be its private key, without a passphrase.`,
  );
}

/**
 * Creates `ca.pem` and `ca.key` in `directory` if needed. An existing CA is never replaced, because running
 * hosts trust only that one.
 *
 * We do reissue its certificate if it would expire before a new host certificate, or isn't valid yet because
 * the clock was ahead. The name and key stay the same, so old and new copies accept the same hosts.
 */
export async function ensureCa(directory: string, clusterId: string): Promise<void> {
  const request = { name: `Troika cluster ${clusterId}`.slice(0, NAME_LENGTH_MAX), days: CA_DAYS };
  if (!existsSync(join(directory, "ca.pem"))) return write(directory, "ca", await createIdentity(request));
  const { key, certificate } = readCa(directory);
  const { subject, validFromDate, validToDate, publicKey } = new X509Certificate(certificate);
  const [, name] = OWN_SUBJECT.exec(subject) ?? [];
  const isOurs = name !== undefined && publicKey.asymmetricKeyDetails?.namedCurve === "prime256v1";
  const isUsable =
    validFromDate.getTime() <= Date.now() && validToDate.getTime() >= Date.now() + HOST_DAYS * DAY_MS;
  if (isOurs && !isUsable) await write(directory, "ca", await createIdentity({ ...request, name, key }));
}

interface Host {
  readonly replica: string;
  /** The name or address at which other hosts reach it. */
  readonly hostname: string;
}

export function hostCertificate(
  issuer: Identity,
  { replica, hostname }: Host,
  publicNames: readonly string[] = [],
): Promise<Identity> {
  // Include 127.0.0.1 for a host with a DNS name, which listens on all interfaces and may be reached over
  // loopback, such as through a container's published port. Always include localhost, because nginx verifies
  // all hosts against a single name and ignores IP addresses.
  const hostnames = [
    ...new Set([hostname, ...publicNames, "localhost", ...(isIP(hostname) === 0 ? ["127.0.0.1"] : [])]),
  ];
  return createIdentity({ name: replica, hostnames, days: HOST_DAYS, issuer });
}

/** Issues a new host certificate, and writes it to `host.key` and `host.pem` in `directory`. */
export async function issueCertificate(
  authority: string,
  directory: string,
  host: Host,
  publicNames: readonly string[] = [],
): Promise<void> {
  await write(directory, "host", await hostCertificate(readCa(authority), host, publicNames));
}

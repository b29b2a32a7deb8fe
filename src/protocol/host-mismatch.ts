/**
 * Explains failures between two hosts that are both running but can't authenticate each other, because they
 * were set up with different keys or CAs, or because a certificate has expired.
 */
import { log } from "../telemetry/log.ts";
import type { ReplicaName } from "./rpc.ts";

const REMEDY =
  "On a member, `sudo troika hosts invite NAME=URL --out FOLDER` writes the right files for the odd host, where `sudo troika hosts install FOLDER` installs them";
/**
 * Matches the TLS error for a certificate from a different CA. If both CAs have the same name, workerd
 * reports a bad signature.
 */
const UNTRUSTED_CA = /invalid peer certificate: (?:UnknownIssuer|BadSignature)/;
const PEER_EXPIRED = /invalid peer certificate: (?:Expired|certificate expired)/;
const OWN_EXPIRED = /received fatal alert: CertificateExpired/;
const RENEWAL =
  "Renew it with `sudo troika hosts install` on that host: see docs/certificates.md#certificates";
const LOG_EVERY_MS = 60_000;

export class HostMismatch extends Error {}

/**
 * A host's certificate has expired. Unlike a wrong key or CA, this doesn't suggest that the host belongs to
 * another cluster.
 */
export class ExpiredCertificate extends HostMismatch {}

const loggedAt = new Map<string, number>();

function reportMismatch(own: ReplicaName, cause: string, remedy = REMEDY): HostMismatch {
  const message = `${cause}. ${remedy}`;
  if (Math.abs(Date.now() - (loggedAt.get(cause) ?? 0)) >= LOG_EVERY_MS) {
    loggedAt.set(cause, Date.now());
    log({ level: "error", replica: own, message: `peers: ${message}` });
  }
  return remedy === RENEWAL ? new ExpiredCertificate(message) : new HostMismatch(message);
}

/**
 * Logs and returns the error for a rejected peer key. Each key is specific to a pair of replica names, so
 * this also happens when a call reaches the wrong replica.
 */
export function reportRejectedKey(own: ReplicaName, caller: ReplicaName, called: ReplicaName): HostMismatch {
  return reportMismatch(
    own,
    `${called} rejected the key of ${caller}: either they were set up with different cluster.key files, or the address points to the wrong host`,
  );
}

/**
 * Converts a TLS certificate error into a {@link HostMismatch} that suggests a fix. Returns any other error
 * unchanged.
 */
export function explainCertificate(own: ReplicaName, called: ReplicaName, error: unknown): unknown {
  const expired = (host: ReplicaName): HostMismatch =>
    reportMismatch(own, `the certificate tls/host.pem on ${host} has expired`, RENEWAL);
  if (PEER_EXPIRED.test(String(error))) return expired(called);
  if (OWN_EXPIRED.test(String(error))) return expired(own);
  if (!UNTRUSTED_CA.test(String(error))) return error;
  return reportMismatch(own, `the certificate of ${called} was not issued by the CA in the ca.pem of ${own}`);
}

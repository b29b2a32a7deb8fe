/** Two hosts run, but cannot talk, because they were set up with different keys or authorities. */
import { log } from "../telemetry/log.ts";
import type { ReplicaName } from "./rpc.ts";

const REMEDY =
  "On a member, `sudo troika hosts invite NAME=URL --out FOLDER` writes the right files for the odd host, where `sudo troika hosts install FOLDER` installs them";
/** workerd reports a bad signature if the other authority has the same name. */
const OTHER_AUTHORITY = /invalid peer certificate: (?:UnknownIssuer|BadSignature)/;
const LOG_EVERY_MS = 60_000;

export class HostMismatch extends Error {}

/** Whether the text has the message of a {@link HostMismatch}. */
export const namesMismatch = (text: string): boolean => text.includes(REMEDY);

const loggedAt = new Map<string, number>();

function logged(own: ReplicaName, cause: string): HostMismatch {
  const message = `${cause}. ${REMEDY}`;
  if (Math.abs(Date.now() - (loggedAt.get(cause) ?? 0)) >= LOG_EVERY_MS) {
    loggedAt.set(cause, Date.now());
    log({ level: "error", replica: own, message: `peers: ${message}` });
  }
  return new HostMismatch(message);
}

/** Logs the refusal. A key belongs to a pair of names, so a call that reaches another replica than it means is refused too. */
export function refusedKey(own: ReplicaName, caller: ReplicaName, called: ReplicaName): HostMismatch {
  return logged(
    own,
    `${called} refuses the key of ${caller}: one of them was set up with another cluster.key, unless the address leads to a wrong host`,
  );
}

/** Returns `error` itself if it has another cause. */
export function explainCertificate(own: ReplicaName, called: ReplicaName, error: unknown): unknown {
  if (!OTHER_AUTHORITY.test(String(error))) return error;
  return logged(own, `${called} has a certificate of another authority than the ca.pem of ${own}`);
}

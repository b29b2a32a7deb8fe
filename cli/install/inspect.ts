/** Determines the state in which `hosts install` finds a machine. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { type InstallRecord, readRecord } from "../hosts/record.ts";
import { requireProtected } from "../system/ownership.ts";
import type { Paths } from "../system/paths.ts";
import { type HostFiles, readHost } from "./host-files.ts";

export type RestoreRecord = NonNullable<InstallRecord["restore"]>;

type State =
  /** The machine has no host. An interrupted run may have begun a restore. */
  | { readonly type: "empty" }
  /** The host was created or copied here, by the installer or by hand. */
  | { readonly type: "installed"; readonly host: HostFiles }
  /** A backup is still being imported, so the host isn't accepting clients. */
  | { readonly type: "restoring"; readonly host: HostFiles; readonly restore: RestoreRecord }
  | { readonly type: "restored"; readonly host: HostFiles; readonly restore: RestoreRecord };

export type Found = State & { readonly paths: Paths; readonly record: InstallRecord | undefined };

/**
 * Returns the machine's installation state.
 * @throws {Problem} If it has an incomplete host, which a new cluster must not overwrite.
 */
export async function inspect(paths: Paths): Promise<Found> {
  for (const path of [paths.authority, paths.admin, paths.job]) requireProtected(path);
  const record = readRecord(paths.hosts);
  const entries = existsSync(paths.host) ? readdirSync(paths.host) : [];
  if (entries.includes("host.json")) {
    const [host, restore] = [await readHost(paths.host), record?.restore];
    if (restore === undefined) return { type: "installed", paths, record, host };
    return { type: restore.is_imported ? "restored" : "restoring", paths, record, host, restore };
  }
  // An interrupted run's leftovers were never used, so they are safe to overwrite. If there is no record,
  // though, the files are the operator's.
  const isByHand = record === undefined;
  if (record?.host !== undefined || (isByHand && existsSync(join(paths.authority, "cluster.key"))))
    throw new Problem(
      `${paths.hosts} belongs to a cluster, but ${paths.host} contains no host. Mount its disk. If that data is lost, move ${paths.hosts} out of the way, and then restore or replace the host.`,
    );
  if (entries.includes("storage") || (isByHand && entries.includes("variables.json")))
    throw new Problem(
      `${paths.host} contains data or tokens, but no host.json. Put that file back. To install a new host instead, move the directory out of the way.`,
    );
  return { type: "empty", paths, record };
}

export type Installed = Exclude<Found, { type: "empty" }>;

const identity = ({ settings }: HostFiles) => `${settings.replica} of the cluster ${settings.cluster_id}`;
const ownKey = ({ settings }: HostFiles) => settings.keys[settings.replica];

export const isSameHost = (one: HostFiles, other: HostFiles): boolean =>
  identity(one) === identity(other) && ownKey(one) === ownKey(other);

export function differentHostError({ paths, record, host }: Installed, directory: string): Problem {
  return new Problem(
    `This machine is ${identity(host)}, and ${directory} belongs to another host or cluster. If you no longer need this machine's host, stop troika.service, and move ${paths.host}${record?.host ? ` and ${paths.hosts}` : ""} out of the way.`,
  );
}

/** Returns the name of this host in root's directory, or undefined if the operator keeps the CA elsewhere. */
export async function replicaWithCa({ paths, record, host }: Installed): Promise<string | undefined> {
  // Accept only a name that exists in root's directory, because the service could put a path into its
  // host.json.
  const replica = record && readdirSync(paths.hosts).find((name) => name === host.settings.replica);
  if (replica === undefined || !existsSync(join(paths.hosts, replica, "host.json"))) return undefined;
  const rootCopy = await readHost(join(paths.hosts, replica));
  // If the record already links root's directory to this host, don't compare the keys. Root's keys may
  // differ, and will replace the host's.
  const isOwn =
    record?.host?.replica === replica ? identity(rootCopy) === identity(host) : isSameHost(rootCopy, host);
  if (!isOwn) return undefined;
  // Fail if any are missing. `hosts init` would generate new ones, locking out all clients, pools or other
  // hosts.
  const needed = [...("ca.pem" in host.tls ? ["ca.pem", "ca.key"] : []), "cluster.key"];
  const missing = needed.filter((name) => !existsSync(join(paths.authority, name)));
  if (missing.length === 0) return replica;
  throw new Problem(
    `${paths.authority} is missing ${missing.join(", ")}. Copy what is missing from another host, or take ca.pem and ca.key from a backup's server.json. To replace keys that are permanently lost, run \`troika hosts init ${paths.hosts}\` first.`,
  );
}

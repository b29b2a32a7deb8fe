/** Tells which of four cases `hosts install` finds on a machine. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";
import { type InstallRecord, readRecord } from "../hosts/record.ts";
import { requireProtected } from "../system/ownership.ts";
import type { Paths } from "../system/paths.ts";
import { type HostFiles, readHost } from "./host-files.ts";

export type RestoreRecord = NonNullable<InstallRecord["restore"]>;

type Case =
  /** The machine has no host. An interrupted run may have begun a restore. */
  | { readonly type: "empty" }
  /** The host was created or copied here, by the installer or by hand. */
  | { readonly type: "installed"; readonly host: HostFiles }
  /** The host admits no clients, because the import of a backup is not complete. */
  | { readonly type: "restoring"; readonly host: HostFiles; readonly restore: RestoreRecord }
  | { readonly type: "restored"; readonly host: HostFiles; readonly restore: RestoreRecord };

export type Found = Case & { readonly paths: Paths; readonly record: InstallRecord | undefined };

/** @throws {Problem} if the machine has only a part of a host, over which no new cluster may be created */
export async function inspect(paths: Paths): Promise<Found> {
  for (const path of [paths.authority, paths.admin, paths.job]) requireProtected(path);
  const record = readRecord(paths.hosts);
  const entries = existsSync(paths.host) ? readdirSync(paths.host) : [];
  if (entries.includes("host.json")) {
    const [host, restore] = [await readHost(paths.host), record?.restore];
    if (restore === undefined) return { type: "installed", paths, record, host };
    return { type: restore.is_imported ? "restored" : "restoring", paths, record, host, restore };
  }
  // What an interrupted run has left was never in use. Without a record, these files are the operator's.
  const isByHand = record === undefined;
  if (record?.host !== undefined || (isByHand && existsSync(join(paths.authority, "cluster.key"))))
    throw new Problem(
      `${paths.hosts} belongs to a cluster, but ${paths.host} has no host. Mount its disk. To install another host here, or to restore, move ${paths.hosts} away.`,
    );
  if (entries.includes("storage") || (isByHand && entries.includes("variables.json")))
    throw new Problem(
      `${paths.host} has data or tokens, but no host.json. Put that file back, or move the directory away.`,
    );
  return { type: "empty", paths, record };
}

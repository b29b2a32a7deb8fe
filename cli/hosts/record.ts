/**
 * The state that `hosts install` keeps between runs. It is stored in root's `hosts init` directory, where
 * services can't modify it.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { readJson } from "../../process/files/read-json.ts";
import { writePrivate } from "../../process/files/write-private.ts";
import { Problem } from "../../process/problem.ts";
import { oldCluster } from "../server/old-hosts.ts";
import { pathsIn } from "../system/paths.ts";

const FILE = "installation.json";

export const pendingJoin = z.object({
  founding_id: z.string(),
  /**
   * The replica incarnations that had this name when the invitation was created. The join may replace only
   * these.
   */
  replaces: z.array(z.string()),
});

export type PendingJoin = z.output<typeof pendingJoin>;

const record = z.looseObject({
  /**
   * Set once the host's directory is complete. From then on, that directory has the only copy of the tokens.
   */
  host: z.object({ directory: z.string(), replica: z.string() }).optional(),
  backup: z.object({ folder: z.string(), mount: z.string() }).optional(),
  /** Set while an invited host is still joining the cluster. */
  join: pendingJoin.optional(),
  /**
   * The cluster that a restore replaced. Invitations include it, so that every host of the restored cluster
   * knows about it.
   */
  old_cluster: oldCluster.optional(),
  /**
   * Set if this server is only a restore rehearsal. `bucket` identifies the production bucket, which the
   * server must never use.
   */
  rehearsal: z.object({ bucket: z.string().optional() }).optional(),
  restore: z
    .object({
      folder: z.string(),
      export_id: z.string(),
      old_urls: z.array(z.string()),
      is_imported: z.boolean(),
    })
    .optional(),
});

export type InstallRecord = z.output<typeof record>;

export function readRecord(hosts: string): InstallRecord | undefined {
  const path = join(hosts, FILE);
  if (!existsSync(path)) return undefined;
  const result = record.safeParse(readJson(path));
  if (!result.success) throw new Problem(`${path} is invalid: ${z.prettifyError(result.error)}`);
  return result.data;
}

/**
 * Returns the installed host, or undefined if `hosts` is only a copy of root's directory. A copy is treated
 * as an ordinary `hosts init` directory.
 */
export function installedHost(hosts: string): InstallRecord["host"] {
  const host = readRecord(hosts)?.host;
  return host?.directory === pathsIn(join(hosts, "../../..")).host ? host : undefined;
}

export const jsonText = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`;

export function updateRecord(hosts: string, changes: InstallRecord): Promise<void> {
  return writePrivate(hosts, { [FILE]: jsonText({ ...readRecord(hosts), ...changes }) });
}

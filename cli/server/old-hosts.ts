/**
 * Finds running hosts of the cluster that a restore replaced. Two of them can form a quorum again, and accept
 * tasks that will never be proved. We only report them, because they may be production, and this cluster a
 * forgotten test.
 *
 * We identify them by the `founding_id` in `/health`. Their addresses may belong to strangers by now, so the
 * request must carry no token. Certificates wouldn't identify them, because both clusters use the same CA.
 */
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as z from "zod";
import { readJson } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";
import { OLD_HOSTS_FILE, oldHostsWarning } from "../../src/config/old-hosts.ts";
import { localUrl } from "../host-settings/public-names.ts";
import { identityAt } from "../system/probe.ts";
import type { OwnReplica } from "./call-host.ts";

/** The cluster that a restore has replaced. Its hosts must stay off. */
export const oldCluster = z.object({
  urls: z.array(z.string()),
  /** Its machines' IP addresses, which still lead to them after the names in `urls` have moved. */
  machine_urls: z.array(z.string()).optional(),
  founding_id: z.string().optional(),
});

export type OldCluster = z.output<typeof oldCluster>;

/** The installer copies the old cluster to this file in the host's directory, where the service can read it. */
export const OLD_CLUSTER_FILE = "old-cluster.json";

const POLL_MS = 15_000;

/**
 * Returns the addresses at which the old cluster is serving.
 * @param here This host's local URL, unless it isn't installed yet. A public name wouldn't do, because it may
 *   still point to the old cluster.
 */
export async function findOldHosts(old: OldCluster, here: string | undefined): Promise<readonly string[]> {
  const urls = [...new Set([...old.urls, ...(old.machine_urls ?? [])])];
  const [own, ...others] = await Promise.all([
    here === undefined ? undefined : identityAt(here),
    ...urls.map(identityAt),
  ]);
  return urls.filter((url, at) => {
    const other = others[at];
    if (other === undefined || (own !== undefined && other.founding_id === own.founding_id)) return false;
    if (old.founding_id !== undefined && other.founding_id !== undefined)
      return other.founding_id === old.founding_id;
    // Old backups have no ID to compare. We then rely on the clients' addresses, but not on the machines'
    // other addresses, which may have been reassigned.
    if (!old.urls.includes(url)) return false;
    if (old.founding_id !== undefined || own !== undefined || here === undefined) return true;
    throw new Problem(
      `This host is not responding, so it is unknown whether ${url} belongs to the cluster that the restore replaced. Check \`systemctl status troika\`.`,
    );
  });
}

/**
 * Looks for old hosts until `signal` aborts, if this host has any. Never rejects.
 * @param output The directory where we write the result for the Worker to read.
 */
export async function watchOldHosts(
  { directory, settings }: OwnReplica,
  output: string,
  say: (line: string) => void,
  signal: AbortSignal,
  pollMs = POLL_MS,
): Promise<void> {
  const [source, path] = [join(directory, OLD_CLUSTER_FILE), join(output, OLD_HOSTS_FILE)];
  let lastLine: string | undefined;

  async function publish(): Promise<string> {
    const urls = await findOldHosts(oldCluster.parse(readJson(source)), localUrl(settings));
    if (urls.length === 0) {
      rmSync(path, { force: true });
      return "no host of the old cluster is serving";
    }
    writeFileSync(`${path}.new`, JSON.stringify(urls));
    renameSync(`${path}.new`, path);
    return `warning: ${oldHostsWarning(urls)}`;
  }

  if (!existsSync(source)) return;
  while (!signal.aborted) {
    const line = await publish().catch(
      (error: Error) => `warning: the check for old hosts failed: ${error.message}`,
    );
    if (line !== lastLine) say(line);
    lastLine = line;
    await sleep(pollMs, undefined, { signal }).catch(() => {});
  }
}

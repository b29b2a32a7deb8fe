/**
 * Maintains root's directory, /etc/troika/hosts, from which the installer takes the host's settings and
 * certificate.
 */
import { randomBytes } from "node:crypto";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { writePrivate } from "../../process/files/write-private.ts";
import { FIRST_REPLICA, NODE_ID } from "../../src/api/constants.ts";
import { REHEARSAL_PREFIX } from "../backup/data-loss.ts";
import { type InitOptions, initHosts } from "../hosts/init.ts";
import { installedHost, jsonText, updateRecord } from "../hosts/record.ts";
import type { Paths } from "../system/paths.ts";
import type { Texts } from "./host-files.ts";
import type { Invitation } from "./invitation.ts";
import type { InstallOptions } from "./options.ts";
import { ensureToken, tokenName } from "./own-tokens.ts";
import type { NewCluster } from "./plan-source.ts";

type Settings = Omit<InitOptions, "directory" | "variables">;

/**
 * Regenerates the host directories in root's directory.
 * @param first The initial settings and the name of root's token, if the machine has no host yet.
 */
async function rewrite(
  paths: Paths,
  authority: Texts,
  settings: Settings,
  first?: { readonly admin: string; readonly variables: Texts },
): Promise<void> {
  for (const name of readdirSync(paths.hosts).filter((entry) => NODE_ID.test(entry)))
    rmSync(join(paths.hosts, name), { recursive: true });
  await writePrivate(paths.authority, authority);
  const variables = join(paths.hosts, "variables.json");
  // Root's token is created first, because `hosts init` rejects a public host without tokens.
  if (first !== undefined) {
    await writePrivate(paths.hosts, { "variables.json": jsonText(first.variables) });
    await ensureToken(variables, paths.admin, first.admin, "operator");
  }
  await initHosts({ ...settings, directory: paths.hosts, variables: first && variables });
  rmSync(variables, { force: true });
}

/**
 * Creates a single-host cluster in root's directory. Hosts left there by an interrupted run were never used,
 * so it is safe to replace them.
 */
export function createCluster(
  paths: Paths,
  cluster: NewCluster,
  isRehearsal: boolean,
  authority: Texts = {},
): Promise<void> {
  const settings = {
    cluster_id: `${isRehearsal ? REHEARSAL_PREFIX : "troika-"}${randomBytes(4).toString("hex")}`,
    // Use loopback, so that the host can reach itself regardless of where its public name points.
    peers: { [FIRST_REPLICA]: `https://127.0.0.1:${cluster.peerPort}` },
    public_names: cluster.public_names,
    publicPort: cluster.publicPort,
  };
  return rewrite(paths, authority, settings, { admin: "admin", variables: cluster.variables });
}

export function acceptInvitation(paths: Paths, invitation: Invitation): Promise<void> {
  const {
    authority,
    cluster_id,
    peers,
    public_names,
    public_port: publicPort,
    replica,
    variables,
  } = invitation;
  const settings = { cluster_id, peers, public_names, publicPort, is_joining: true };
  const first = installedHost(paths.hosts) ? undefined : { admin: tokenName("admin", replica), variables };
  return rewrite(paths, authority, settings, first);
}

export async function renewHosts(paths: Paths, replica: string, options: InstallOptions): Promise<void> {
  const { publicName: publicNames, publicPort, peerAddress } = options;
  await initHosts({
    directory: paths.hosts,
    cluster_id: undefined,
    peers: peerAddress === undefined ? {} : { [replica]: peerAddress },
    public_names: publicNames,
    publicPort,
    variables: undefined,
  });
}

/**
 * Records the installed host and deletes root's copy of its tokens. From now on, `hosts init` reads them from
 * the host's directory.
 */
export async function adopt(paths: Paths, replica: string): Promise<void> {
  // The record must point to the host's file before root's copy disappears.
  await updateRecord(paths.hosts, { host: { directory: paths.host, replica } });
  rmSync(join(paths.hosts, replica, "variables.json"), { force: true });
}

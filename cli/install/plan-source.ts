/** Decides where the host's settings and certificate come from. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { type DataSettings, dataSettings, dataSettingsIn } from "../../src/config/data-settings.ts";
import { requireProtection } from "../backup/data-settings.ts";
import { readManifest } from "../backup/manifest.ts";
import { readVariables } from "../host-settings/settings.ts";
import { PUBLIC_PORT } from "../hosts/init.ts";
import { listeningAt } from "../server/host-process.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { portState } from "../system/ports.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import { type HostFiles, readHost, type Texts } from "./host-files.ts";
import { differentHostError, type Found, type Installed, isSameHost, replicaWithCa } from "./inspect.ts";
import { readInvitation } from "./invitation.ts";
import type { InstallOptions } from "./options.ts";
import { type Invited, planInvited } from "./plan-invited.ts";
import type { Restore } from "./plan-restore.ts";
import { restoredNames, restoredVariables } from "./restore.ts";
import { exportIn } from "./server-backup.ts";

export interface NewCluster {
  readonly type: "new";
  readonly public_names: readonly string[];
  readonly publicPort: number;
  readonly peerPort: number;
  readonly variables: Texts;
}

export type Source =
  | NewCluster
  | Invited
  /** This machine holds the CA, and reissues its own certificate. */
  | { readonly type: "renewed"; readonly replica: string }
  /** The operator keeps the CA elsewhere, and supplies a directory from `hosts init`. */
  | { readonly type: "given"; readonly host: HostFiles };

/** The distance between the client port and the peer port. */
const PEER_PORT_OFFSET = 1_000;

export async function givenVariables({ variables: file }: InstallOptions): Promise<Texts> {
  if (file !== undefined && !existsSync(file))
    throw new Problem(`${file} doesn't exist. --variables takes the path of a JSON file with settings.`);
  return file === undefined ? {} : asOwnerOf(file, () => readVariables(file));
}

async function requireFreePort(port: number): Promise<void> {
  if ((await portState(port)) !== "free")
    throw new Problem(
      `Port ${port} is in use by another program. Stop it, or choose another port with --public-port.`,
    );
}

/** An export or manifest from an older release may lack the settings, but the old server's own file has them. */
async function savedSettings({ record: { folder }, server }: Restore): Promise<DataSettings> {
  const recorded = (await exportIn(folder))?.settings ?? (await readManifest(folder))?.settings;
  return recorded ?? dataSettingsIn(server.variables);
}

async function planNewCluster(options: InstallOptions, restore: Restore | undefined): Promise<NewCluster> {
  const old = restore?.server;
  const publicNames = options.publicName ?? (old && (await restoredNames(old)));
  if (publicNames === undefined)
    throw new UsageProblem(
      "Specify the name or address at which other machines reach this server, such as --public-name queue.example.com.",
    );
  const given = await givenVariables(options);
  const variables =
    old === undefined ? given : restoredVariables(old.variables, given, options.reuseBucket === true);
  const configuration = configurationIn(options.variables ?? "the backup", variables);
  // The import checks this too, but only after the server has been created.
  if (restore !== undefined)
    requireProtection(await savedSettings(restore), dataSettings(configuration), "With --variables");
  const publicPort = options.publicPort ?? old?.public_port ?? PUBLIC_PORT;
  const peerPort =
    publicPort + (publicPort + PEER_PORT_OFFSET < 2 ** 16 ? PEER_PORT_OFFSET : -PEER_PORT_OFFSET);
  for (const port of [publicPort, peerPort]) await requireFreePort(port);
  return { type: "new", public_names: publicNames, publicPort, peerPort, variables };
}

function requireVariables(directory: string, { variables }: HostFiles): void {
  const file = join(directory, "variables.json");
  if (!existsSync(file))
    throw new Problem(`${file} is missing. Copy the cluster's current variables.json there.`);
  configurationIn(file, variables);
}

/**
 * Uses a directory from `hosts init` as the source.
 * @param flags Options that must be unset, because they would have no effect on such a directory.
 */
function planGiven(host: HostFiles, ...flags: readonly unknown[]): Source {
  if (flags.some((flag) => flag !== undefined))
    throw new UsageProblem(
      "This host's directory comes from `hosts init`, so pass its names, port and settings to `hosts init`, and then install the directory that it writes.",
    );
  return { type: "given", host };
}

async function planFirstSource(
  { paths, record }: Found,
  options: InstallOptions,
  planned: Restore | undefined,
): Promise<Source> {
  const { directory, publicName, publicPort, variables, restore } = options;
  if (record?.join !== undefined)
    throw new Problem(
      `This machine has begun to join a cluster. To finish, rerun the command with its invitation. To install a different host instead, move ${paths.hosts} out of the way.`,
    );
  if (directory === undefined) return planNewCluster(options, planned);
  const host = await readHost(resolve(directory));
  if (existsSync(join(directory, "storage")))
    throw new Problem(
      `The host in ${directory} has already run and contains data. Stop it, move its directory to ${paths.host}, and rerun the command without a directory.`,
    );
  requireVariables(directory, host);
  return planGiven(host, publicName, publicPort, variables, restore);
}

async function planUpgradeSource(found: Installed, options: InstallOptions): Promise<Source> {
  const { directory, publicName, publicPort, restore } = options;
  const host = directory === undefined ? found.host : await readHost(resolve(directory));
  if (!isSameHost(found.host, host)) throw differentHostError(found, directory ?? "");
  if (publicPort !== undefined && publicPort !== listeningAt(found.host.settings.public).port)
    await requireFreePort(publicPort);
  const replica = await replicaWithCa(found);
  return replica === undefined
    ? planGiven(host, publicName, publicPort, restore)
    : { type: "renewed", replica };
}

export async function planSource(
  found: Found,
  options: InstallOptions,
  restore: Restore | undefined,
): Promise<Source> {
  const { directory } = options;
  if (found.type !== "empty") requireVariables(found.paths.host, found.host);
  const invitation = directory === undefined ? undefined : await readInvitation(resolve(directory));
  if (directory !== undefined && invitation !== undefined) {
    if (restore !== undefined)
      throw new Problem(`A machine cannot both restore ${restore.record.folder} and join a cluster.`);
    return planInvited(found, directory, invitation, options);
  }
  if (directory !== undefined && !existsSync(join(directory, "host.json")))
    throw new Problem(
      existsSync(directory)
        ? `${directory} is neither an invitation nor a host's directory. Pass the directory that contains invitation.json or host.json. To restore a backup, use --restore.`
        : found.type === "empty"
          ? `The directory ${directory} doesn't exist. To join a cluster, copy its invitation here first. To create a new server, omit the directory, and pass the server's DNS name or IP address with --public-name.`
          : `${directory} doesn't exist. A successful installation deletes its invitation, so omit the directory when you rerun the installer.`,
    );
  // Default a rehearsal's name to localhost. If it inherited production's public names, its clients and pools
  // would connect to production.
  const defaults = restore?.rehearsal && { publicName: ["localhost"] };
  return found.type === "empty"
    ? planFirstSource(found, { ...defaults, ...options }, restore)
    : planUpgradeSource(found, options);
}

/** Decides what `hosts install` will do on this machine. Every refusal is here, and nothing here changes the machine. */
import { existsSync, readdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { bareHost } from "../../worker-sim/artifacts/proxy.ts";
import { readVariables } from "../host-settings/settings.ts";
import { PUBLIC_PORT } from "../hosts/init.ts";
import { type InstallRecord, readRecord } from "../hosts/record.ts";
import { asOwnerOf, requireProtected } from "../system/ownership.ts";
import { type Paths, pathsIn } from "../system/paths.ts";
import { portState } from "../system/ports.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import type { BackupPlace } from "./backup-job.ts";
import { type HostFiles, readHost, type Texts, textsIn } from "./host-files.ts";
import { mountOf, realPath, requireMounted } from "./mounts.ts";
import { requireOldServerGone, restoredVariables } from "./restore.ts";
import { exportIn, RESTORED_FILE, readServerBackup, type ServerBackup } from "./server-backup.ts";
import { unitWord } from "./systemd.ts";

export interface InstallOptions {
  /** A host's directory from `hosts init`. */
  readonly directory?: string | undefined;
  readonly publicName?: readonly string[];
  readonly publicPort?: number;
  readonly variables?: string;
  readonly backupTo?: string;
  readonly restore?: string;
  readonly reuseBucket?: boolean;
  readonly dryRun?: boolean;
}

export interface NewCluster {
  readonly type: "new";
  readonly public_names: readonly string[];
  readonly publicPort: number;
  readonly peerPort: number;
  readonly variables: Texts;
}

/** Where the host's settings and certificate come from. */
type Source =
  | NewCluster
  /** This server has the authority, and issues its own certificate again. */
  | { readonly type: "renewed"; readonly replica: string }
  /** The operator keeps the authority elsewhere. */
  | { readonly type: "given"; readonly host: HostFiles };

export interface Plan {
  readonly source: Source;
  /** It is present until the import is complete. */
  readonly restore:
    | { readonly record: NonNullable<InstallRecord["restore"]>; readonly server: ServerBackup }
    | undefined;
  readonly backup: BackupPlace | undefined;
  readonly warnings: readonly string[];
}

interface Found {
  readonly paths: Paths;
  readonly record: InstallRecord | undefined;
  readonly installed: HostFiles | undefined;
}

/** The port for other hosts lies this far above the one for clients. */
const PEER_PORT_OFFSET = 1_000;

async function inspect(paths: Paths): Promise<Found> {
  for (const path of [paths.authority, paths.admin, paths.job]) requireProtected(path);
  const record = readRecord(paths.hosts);
  const entries = existsSync(paths.host) ? readdirSync(paths.host) : [];
  if (entries.includes("host.json")) return { paths, record, installed: await readHost(paths.host) };
  if (
    record?.host !== undefined ||
    (record === undefined && existsSync(join(paths.authority, "cluster.key")))
  )
    throw new Problem(
      `${paths.hosts} belongs to a cluster, but ${paths.host} has no host. Mount its disk. To install another host here, or to restore, move ${paths.hosts} away.`,
    );
  if (entries.includes("storage") || (record === undefined && entries.includes("variables.json")))
    throw new Problem(
      `${paths.host} has data or tokens, but no host.json. Put that file back, or move the directory away.`,
    );
  return { paths, record, installed: undefined };
}

async function planRestore(
  { paths, record, installed }: Found,
  options: InstallOptions,
): Promise<Plan["restore"]> {
  const earlier = installed && record?.restore;
  const given =
    options.restore ?? (record?.restore?.is_imported === false ? record.restore.folder : undefined);
  if (given === undefined) return undefined;
  const folder = realPath(resolve(given));
  // Only the first backup into this folder was interrupted.
  if (earlier?.is_imported && earlier.export_id === (await exportIn(folder, [RESTORED_FILE]))?.export_id)
    return undefined;
  const server = readServerBackup(folder);
  const { export_id = "" } = (await exportIn(folder)) ?? {};
  if (installed !== undefined && earlier?.export_id !== export_id)
    throw new Problem(
      `This machine has a server already, and a restore replaces no data. To restore ${folder} here, stop troika.service, and move ${paths.host} and ${paths.hosts} away. To upgrade the server, leave out --restore.`,
    );
  if (earlier?.is_imported) return undefined;
  const key = textsIn(paths.authority, ["ca.key"])["ca.key"];
  if (key !== undefined && key !== (server.authority["ca.key"] ?? key))
    throw new Problem(`${paths.authority} has another authority than the backup: move ${paths.hosts} away.`);
  const { S3_URL } = server.variables;
  if (S3_URL && (options.reuseBucket || installed?.variables.S3_URL === S3_URL))
    await requireOldServerGone(server.urls, "bucket");
  return { record: { folder, export_id, old_urls: server.urls, is_imported: false }, server };
}

async function planNewCluster(options: InstallOptions, old: ServerBackup | undefined): Promise<NewCluster> {
  const public_names = options.publicName ?? old?.urls.map((url) => bareHost(new URL(url)));
  if (public_names === undefined)
    throw new UsageProblem("Say how other machines reach this server, like --public-name queue.example.com.");
  const file = options.variables;
  if (file !== undefined && !existsSync(file)) throw new Problem(`There is no file ${file}.`);
  const given = file === undefined ? {} : await asOwnerOf(file, () => readVariables(file));
  const variables =
    old === undefined ? given : restoredVariables(old.variables, given, options.reuseBucket === true);
  configurationIn(file ?? "the backup", variables);
  const publicPort = options.publicPort ?? old?.public_port ?? PUBLIC_PORT;
  const peerPort =
    publicPort + (publicPort + PEER_PORT_OFFSET < 2 ** 16 ? PEER_PORT_OFFSET : -PEER_PORT_OFFSET);
  for (const port of [publicPort, peerPort])
    if ((await portState(port)) !== "free")
      throw new Problem(
        `Port ${port} is in use by another program. Stop it, or choose other ports with --public-port.`,
      );
  return { type: "new", public_names, publicPort, peerPort, variables };
}

/** `hosts init` would create what is missing, and so lock out all clients, pools or other hosts. */
function requireAuthority({ authority }: Paths, { tls }: HostFiles): void {
  const needed = [...("ca.pem" in tls ? ["ca.pem", "ca.key"] : []), "cluster.key"];
  const missing = needed.filter((name) => !existsSync(join(authority, name)));
  if (missing.length > 0)
    throw new Problem(
      `${authority} lacks ${missing.join(", ")}. Put your copy back; the backup's server.json has ca.pem and ca.key. To replace what is lost for good, run \`troika hosts init ${dirname(authority)}\` first.`,
    );
}

async function planSource(
  { paths, record, installed }: Found,
  options: InstallOptions,
  old: ServerBackup | undefined,
): Promise<Source> {
  const { directory, publicName, publicPort, variables, restore } = options;
  const host = directory === undefined ? installed : await readHost(resolve(directory));
  if (host === undefined) return planNewCluster(options, old);
  const identity = ({ settings }: HostFiles) => `${settings.replica} of the cluster ${settings.cluster_id}`;
  const ownKey = ({ settings }: HostFiles) => settings.keys[settings.replica];
  const isSame = (other: HostFiles) => identity(other) === identity(host) && ownKey(other) === ownKey(host);
  if (installed !== undefined && !isSame(installed))
    throw new Problem(
      `This machine is ${identity(installed)}, and ${directory} belongs to another host or cluster. To replace it, stop troika.service, and move ${paths.host} away.`,
    );
  if (installed === undefined && directory !== undefined && existsSync(join(directory, "storage")))
    throw new Problem(
      `The host in ${directory} has run, and has data. Stop it, move its directory to ${paths.host}, and repeat the command without a directory.`,
    );
  const file = join(installed ? paths.host : (directory ?? ""), "variables.json");
  if (!existsSync(file))
    throw new Problem(`${file} is missing: put the cluster's newest file of tokens there.`);
  configurationIn(file, (installed ?? host).variables);
  // The name comes from root's folder, because the service could put a path into its host.json.
  const replica = record && readdirSync(paths.hosts).find((name) => name === host.settings.replica);
  if (
    installed !== undefined &&
    replica !== undefined &&
    isSame(await readHost(join(paths.hosts, replica)))
  ) {
    requireAuthority(paths, installed);
    return { type: "renewed", replica };
  }
  if ((publicName ?? publicPort ?? variables ?? restore) !== undefined)
    throw new UsageProblem(
      "This host's directory comes from `hosts init`, so only --backup-to and --dry-run apply. Give other flags to `hosts init`, and then install the directory that it writes.",
    );
  return { type: "given", host };
}

async function planBackup(
  root: string,
  { paths, record, installed }: Found,
  given: string,
  restore: Plan["restore"],
): Promise<BackupPlace> {
  const folder = realPath(resolve(given));
  unitWord(folder);
  if (statSync(folder, { throwIfNoEntry: false })?.isDirectory() === false)
    throw new Problem(`${folder} is not a folder.`);
  const mount = requireMounted(root, folder);
  if (`${folder}/`.startsWith(`${realPath(paths.host)}/`))
    throw new Problem(`${folder} is in the host's own directory: choose another disk.`);
  for (const path of [folder, join(folder, "files")]) requireProtected(path);
  const last = await exportIn(folder);
  if (last === undefined && record?.backup?.folder !== folder && existsSync(join(folder, "files")))
    throw new Problem(
      `${folder} has an entry files, whose content a backup would replace: choose another folder.`,
    );
  if (last === undefined || last.cluster_id === installed?.settings.cluster_id) return { folder, mount };
  const restored = restore?.record ?? record?.restore;
  if (restored?.export_id !== last.export_id)
    throw new Problem(
      `${folder} has a backup of another cluster. Choose another folder, or restore that cluster with --restore.`,
    );
  await requireOldServerGone(
    restored.old_urls,
    "backup folder",
    installed && { host: installed, admin: paths.admin },
  );
  return { folder, mount };
}

function restoreWarnings(
  { authority, variables }: ServerBackup,
  source: Source,
): readonly (string | false)[] {
  return [
    "tokens that were revoked since the backup are valid again, and newer ones are unknown. Check them with `sudo troika token --list --file /var/lib/troika/variables.json`",
    authority["ca.key"] === undefined &&
      "the backup has no certificate authority, so clients and pools need the new ca.pem, unless you have supplied the old authority",
    Boolean(variables.S3_URL) &&
      source.type === "new" &&
      !source.variables.S3_URL &&
      "the old server's bucket is not used, so the files go to this server's disk",
  ];
}

export async function planInstallation(root: string, options: InstallOptions): Promise<Plan> {
  if (options.reuseBucket && options.restore === undefined)
    throw new UsageProblem("--reuse-bucket goes only with --restore.");
  if ([options.backupTo, options.restore, options.directory].includes(""))
    throw new UsageProblem("The name of a folder is empty.");
  const found = await inspect(pathsIn(root));
  const { paths, record, installed } = found;
  const restore = await planRestore(found, options);
  const source = await planSource(found, options, restore?.server);
  const backup =
    options.backupTo === undefined
      ? record?.backup
      : await planBackup(root, found, options.backupTo, restore);
  if (
    backup &&
    source.type === "given" &&
    configurationIn(paths.variables, (installed ?? source.host).variables).tokens === undefined
  )
    throw new Problem(
      "This host has no tokens, and one for the backup job would lock out its clients. Give them tokens first.",
    );
  const warnings = [
    ...(restore === undefined ? [] : restoreWarnings(restore.server, source)),
    installed !== undefined &&
      options.variables !== undefined &&
      `--variables applies only to a new server, so ${paths.variables} stays as it is`,
    source.type === "given" &&
      options.directory === undefined &&
      "the certificate is not renewed, because this machine does not have the authority: see docs/hosts.md#certificates",
    backup?.mount === mountOf(root, paths.host) &&
      `${backup.folder} is on the same disk as the server's data, so copy it to another machine`,
  ];
  return { source, restore, backup, warnings: warnings.filter((warning) => warning !== false) };
}

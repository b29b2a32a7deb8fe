/** Decides what `hosts install` will do on this machine. Nothing here changes the machine. */

import { existsSync, readdirSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { bareHost } from "../../worker-sim/artifacts/proxy.ts";
import { EXPORT } from "../backup/export-file.ts";
import { backupWith } from "../backup/generations.ts";
import { checkFiles, requireWhole, withExport } from "../backup/opened-backup.ts";
import { clientUrls } from "../host-settings/public-names.ts";
import { readVariables } from "../host-settings/settings.ts";
import { PUBLIC_PORT } from "../hosts/init.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { type Paths, pathsIn } from "../system/paths.ts";
import { portState } from "../system/ports.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import { type BackupPlace, backupPlace, requireNoOtherJob } from "./backup-job.ts";
import { type HostFiles, readHost, type Texts, textsIn } from "./host-files.ts";
import { type Found, inspect, type RestoreRecord } from "./inspect.ts";
import { mountOf, realPath } from "./mounts.ts";
import { requireOldServerGone, restoredVariables } from "./restore.ts";
import { exportIn, readServerBackup, type ServerBackup } from "./server-backup.ts";

export interface InstallOptions {
  /** A host's directory from `hosts init`. */
  readonly directory?: string | undefined;
  readonly publicName?: readonly string[];
  readonly publicPort?: number;
  readonly variables?: string;
  readonly backupTo?: string;
  readonly restore?: string;
  readonly reuseBucket?: boolean;
  readonly acceptLoss?: boolean;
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

export interface Restore {
  readonly record: RestoreRecord;
  readonly server: ServerBackup;
}

export interface Plan {
  readonly source: Source;
  /** It is present until the import is complete. */
  readonly restore: Restore | undefined;
  /** The folder of a restore that is complete, and is repeated to add files. */
  readonly refill: string | undefined;
  readonly backup: BackupPlace | undefined;
  readonly warnings: readonly string[];
}

/** The port for other hosts lies this far above the one for clients. */
const PEER_PORT_OFFSET = 1_000;

/** @param begun the export that this machine has begun to import. A later backup may have made it a generation. */
async function readRestore(given: string, begun?: string): Promise<Restore> {
  const named = realPath(resolve(given));
  const folder = (begun && (await backupWith(named, begun))) || named;
  const server = readServerBackup(folder);
  const { export_id = "" } = (await exportIn(folder)) ?? {};
  return { record: { folder, export_id, old_urls: server.urls, is_imported: false }, server };
}

/** A machine with a host accepts only the backup from which that host comes. */
function requireOwnBackup(found: Exclude<Found, { type: "empty" }>, { record }: Restore): void {
  if (found.type !== "installed" && found.restore.export_id === record.export_id) return;
  throw new Problem(
    `This machine has a server already, and a restore replaces no data. To restore ${record.folder} here, stop troika.service, and move ${found.paths.host} and ${found.paths.hosts} away. To upgrade the server, leave out --restore.`,
  );
}

async function requireImportable(paths: Paths, { server }: Restore, usesOldBucket: boolean): Promise<void> {
  const [key, saved] = [textsIn(paths.authority, ["ca.key"])["ca.key"], server.authority["ca.key"]];
  const isAnotherAuthority = key !== undefined && saved !== undefined && key !== saved;
  if (isAnotherAuthority)
    throw new Problem(`${paths.authority} has another authority than the backup: move ${paths.hosts} away.`);
  if (server.variables.S3_URL && usesOldBucket) await requireOldServerGone(server.urls, "bucket");
}

/** Returns undefined if nothing is left to import. */
async function planRestore(found: Found, options: InstallOptions): Promise<Restore | undefined> {
  const { restore: given, reuseBucket = false } = options;
  switch (found.type) {
    case "empty": {
      const begun = found.record?.restore;
      const folder = given ?? (begun?.is_imported === false ? begun.folder : undefined);
      if (folder === undefined) return undefined;
      const restore = await readRestore(folder);
      await requireImportable(found.paths, restore, reuseBucket);
      return restore;
    }
    case "installed":
      if (given !== undefined) requireOwnBackup(found, await readRestore(given));
      return undefined;
    case "restoring": {
      const restore = await readRestore(given ?? found.restore.folder, found.restore.export_id);
      requireOwnBackup(found, restore);
      const hasOldBucket = found.host.variables.S3_URL === restore.server.variables.S3_URL;
      await requireImportable(found.paths, restore, reuseBucket || hasOldBucket);
      return restore;
    }
    case "restored":
      return undefined;
  }
}

/** Returns the backup whose files a repeated restore adds. The server's own backups may have replaced it by now. */
async function planRefill(found: Found, { restore: given }: InstallOptions): Promise<string | undefined> {
  if (found.type !== "restored" || given === undefined) return undefined;
  const restore = await readRestore(given, found.restore.export_id);
  const isReplaced = (await exportIn(restore.record.folder))?.cluster_id === found.host.settings.cluster_id;
  if (isReplaced && restore.record.folder === found.restore.folder) return undefined;
  requireOwnBackup(found, restore);
  return restore.record.folder;
}

/** The import checks the same, but only when the server has been created. */
function requireWholeBackup(folder: string, { acceptLoss }: InstallOptions): Promise<void> {
  return withExport(join(folder, EXPORT), async (backup) => {
    if (!acceptLoss) requireWhole(folder, backup, await checkFiles(folder, backup));
  });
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

const identity = ({ settings }: HostFiles) => `${settings.replica} of the cluster ${settings.cluster_id}`;
const ownKey = ({ settings }: HostFiles) => settings.keys[settings.replica];
const isSameHost = (one: HostFiles, other: HostFiles) =>
  identity(one) === identity(other) && ownKey(one) === ownKey(other);

function requireVariables(directory: string, { variables }: HostFiles): void {
  const file = join(directory, "variables.json");
  if (!existsSync(file))
    throw new Problem(`${file} is missing: put the cluster's newest file of tokens there.`);
  configurationIn(file, variables);
}

function planGiven(host: HostFiles, { publicName, publicPort, variables, restore }: InstallOptions): Source {
  if ((publicName ?? publicPort ?? variables ?? restore) !== undefined)
    throw new UsageProblem(
      "This host's directory comes from `hosts init`, so only --backup-to and --dry-run apply. Give other flags to `hosts init`, and then install the directory that it writes.",
    );
  return { type: "given", host };
}

async function planFirstSource(
  paths: Paths,
  options: InstallOptions,
  old: ServerBackup | undefined,
): Promise<Source> {
  const { directory } = options;
  if (directory === undefined) return planNewCluster(options, old);
  const host = await readHost(resolve(directory));
  if (existsSync(join(directory, "storage")))
    throw new Problem(
      `The host in ${directory} has run, and has data. Stop it, move its directory to ${paths.host}, and repeat the command without a directory.`,
    );
  requireVariables(directory, host);
  return planGiven(host, options);
}

async function planUpgradeSource(
  { paths, record, host: installed }: Exclude<Found, { type: "empty" }>,
  options: InstallOptions,
): Promise<Source> {
  const { directory } = options;
  const host = directory === undefined ? installed : await readHost(resolve(directory));
  if (!isSameHost(installed, host))
    throw new Problem(
      `This machine is ${identity(installed)}, and ${directory} belongs to another host or cluster. To replace it, stop troika.service, and move ${paths.host} away.`,
    );
  requireVariables(paths.host, installed);
  // The name comes from root's folder, because the service could put a path into its host.json.
  const replica = record && readdirSync(paths.hosts).find((name) => name === host.settings.replica);
  if (replica === undefined || !isSameHost(host, await readHost(join(paths.hosts, replica))))
    return planGiven(host, options);
  requireAuthority(paths, installed);
  return { type: "renewed", replica };
}

async function planBackup(
  root: string,
  found: Found,
  given: string,
  restore: Restore | undefined,
): Promise<BackupPlace> {
  const { paths, record } = found;
  const own = found.type === "empty" ? undefined : { host: found.host, admin: paths.admin };
  const { folder, mount } = backupPlace(root, given);
  const restored = restore?.record ?? record?.restore;
  requireNoOtherJob(root, [...(own ? clientUrls(own.host.settings) : []), ...(restored?.old_urls ?? [])]);
  const last = await exportIn(folder);
  if (last === undefined && record?.backup?.folder !== folder && existsSync(join(folder, "files")))
    throw new Problem(
      `${folder} has an entry files, whose content a backup would replace: choose another folder.`,
    );
  if (last === undefined || last.cluster_id === own?.host.settings.cluster_id) return { folder, mount };
  if (restored === undefined || (await backupWith(folder, restored.export_id)) === undefined)
    throw new Problem(
      `${folder} has a backup of another cluster. Choose another folder, or restore that cluster with --restore.`,
    );
  await requireOldServerGone(restored.old_urls, "backup folder", own);
  return { folder, mount };
}

function restoreWarnings(
  { authority, variables }: ServerBackup,
  source: Source,
): readonly (string | false)[] {
  return [
    "tokens that were revoked since the backup are valid again, and newer ones are unknown. Check them with `sudo troika token --list`",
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
  if (options.acceptLoss && options.restore === undefined)
    throw new UsageProblem("--accept-loss goes only with --restore.");
  if ([options.backupTo, options.restore, options.directory].includes(""))
    throw new UsageProblem("The name of a folder is empty.");
  const found = await inspect(pathsIn(root));
  const { paths, record } = found;
  const restore = await planRestore(found, options);
  const refill = await planRefill(found, options);
  const source =
    found.type === "empty"
      ? await planFirstSource(paths, options, restore?.server)
      : await planUpgradeSource(found, options);
  const backup =
    options.backupTo === undefined
      ? record?.backup
      : await planBackup(root, found, options.backupTo, restore);
  if (
    backup &&
    source.type === "given" &&
    configurationIn(paths.variables, (found.type === "empty" ? source : found).host.variables).tokens ===
      undefined
  )
    throw new Problem(
      "This host has no tokens, and one for the backup job would lock out its clients. Give them tokens first.",
    );
  const imported = restore?.record.folder ?? refill;
  if (imported !== undefined) await requireWholeBackup(imported, options);
  const warnings = [
    ...(restore === undefined ? [] : restoreWarnings(restore.server, source)),
    found.type !== "empty" &&
      options.variables !== undefined &&
      `--variables applies only to a new server, so ${paths.variables} stays as it is`,
    source.type === "given" &&
      options.directory === undefined &&
      "the certificate is not renewed, because this machine does not have the authority: see docs/hosts.md#certificates",
    backup?.mount === mountOf(root, paths.host) &&
      `${backup.folder} is on the same disk as the server's data, so copy it to another machine`,
  ];
  return { source, restore, refill, backup, warnings: warnings.filter((warning) => warning !== false) };
}

/**
 * Plans a `hosts install` run, and rejects unsafe or invalid requests. Nothing here modifies the machine. See
 * host.ts for an overview.
 */

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { Problem } from "../../process/problem.ts";
import { ignoredText } from "../../src/config/unknown-names.ts";
import { unknownSettings } from "../../src/config/unknown-settings.ts";
import { type PendingJoin, pendingJoin } from "../hosts/record.ts";
import { inEnvironment, refuseMisplaced } from "../project/critical-settings.ts";
import { inHostFiles } from "../server/unread-files.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { pathsIn } from "../system/paths.ts";
import { requireKnownSettings } from "../tokens/secrets-file.ts";
import type { BackupDestination } from "./backup-job.ts";
import { planBucket } from "./bucket.ts";
import { checkBucket } from "./bucket-check.ts";
import { keyPairError, requireAcceptedCertificate, requireKeyPairs } from "./certificates.ts";
import type { Texts } from "./host-files.ts";
import { HOST_UNIT, requireUsableLink } from "./host-service.ts";
import { type Found, inspect } from "./inspect.ts";
import { mountOf } from "./mounts.ts";
import type { InstallOptions } from "./options.ts";
import { planBackup } from "./plan-backup.ts";
import { planRefill, planRestore, type Restore, requireIntactBackup } from "./plan-restore.ts";
import { givenVariables, planSource, type Source } from "./plan-source.ts";
import { requireQuorumWithout } from "./quorum.ts";
import { isRehearsal, requireOtherBucket, requireOtherNames, requireRehearsalFlags } from "./rehearsal.ts";
import { bucketOf } from "./restore.ts";
import type { ServerBackup } from "./server-backup.ts";
import { environmentOf, type Systemd } from "./service-environment.ts";
import { requireRecentPeersOf } from "./skipped-release.ts";

export type Case =
  | { readonly type: "install" }
  | { readonly type: "upgrade" }
  | { readonly type: "restore"; readonly restore: Restore }
  | { readonly type: "join"; readonly pending: PendingJoin }
  /** `first` is what the command would do without `--restore`: upgrade the host, or complete a join. */
  | { readonly type: "refill"; readonly folder: string; readonly first: Case };

export type Plan = Case & {
  readonly source: Source;
  /** The S3 settings to add, if an installed host's files are moving to a bucket. */
  readonly bucket: Texts | undefined;
  readonly backup: BackupDestination | undefined;
  readonly isRehearsal: boolean;
  readonly warnings: readonly string[];
};

/** A list of warnings, with `false` in place of those that don't apply. */
type Warnings = readonly (string | false)[];

/**
 * Selects the installation case. A restore and a join can't coincide, because `planSource` rejects either
 * while the other is in progress.
 */
function caseOf(found: Found, source: Source, restore: Restore | undefined): Case {
  if (restore !== undefined) return { type: "restore", restore };
  const pending = source.type === "invited" ? source.invitation : found.record?.join;
  // Parsing drops the invitation's other fields, so that its secrets aren't copied into the record.
  if (pending !== undefined) return { type: "join", pending: pendingJoin.parse(pending) };
  return { type: found.type === "empty" ? "install" : "upgrade" };
}

/** Checks the names of the settings with which the host will run. */
function checkSettingNames(found: Found, source: Source, { directory }: InstallOptions): void {
  if (source.type === "invited")
    requireKnownSettings(
      "the variables.json of the host that wrote the invitation",
      source.invitation.variables,
    );
  if (source.type === "given" && directory !== undefined)
    requireKnownSettings(join(directory, "variables.json"), source.host.variables);
  else if (found.type !== "empty") requireKnownSettings(found.paths.variables, found.host.variables);
}

/** Also checks the places that `serve` will check, so that a restart can't leave a running host stopped. */
async function refuseMisplacedSettings(machine: Systemd, found: Found, source: Source): Promise<void> {
  const ofService = found.type !== "empty" && {
    ...(await asOwnerOf(found.paths.host, () => inHostFiles(found.paths.host))),
    [`in the environment of ${HOST_UNIT}`]: await environmentOf(machine, HOST_UNIT),
  };
  const places = { ...inEnvironment(), ...ofService };
  const refuse = (variables: Texts, home: string): void => refuseMisplaced(variables, home, places);
  if (source.type === "new") refuse(source.variables, "in the file for --variables");
  else if (source.type === "invited") refuse(source.invitation.variables, "in every host's variables.json");
  else if (source.type === "given") refuse(source.host.variables, "in the host's variables.json");
  else if (found.type !== "empty") refuse(found.host.variables, `in ${found.paths.variables}`);
}

/**
 * Handles `--variables` on an installed host, where it can only add a first bucket. Different tokens only cause
 * a warning, because the installer changes them, and the original command must work again.
 */
async function planVariables(
  found: Found,
  options: InstallOptions,
): Promise<{ readonly bucket: Texts | undefined; readonly warnings: Warnings }> {
  const { variables: file } = options;
  // Tolerate a missing file, so that the original install command can be rerun after the file has been
  // deleted.
  const isGone = found.type !== "empty" && file !== undefined && !existsSync(file);
  const given = isGone ? {} : await givenVariables(options);
  requireKnownSettings(file ?? "", given);
  if (found.type === "empty") return { bucket: undefined, warnings: [] };
  const { paths, host } = found;
  for (const variables of [host.variables, given]) requireOtherBucket(found.record?.rehearsal, variables);
  const bucket = await planBucket(paths, host, given);
  const isIgnored = (name: string) => bucket?.[name] === undefined && given[name] !== host.variables[name];
  const ignored = Object.keys(given).filter(isIgnored);
  const reason = `on an installed server, --variables can only add its first bucket. To change other settings, edit ${paths.variables} and rerun the installer`;
  const refused = ignored.filter((name) => !name.startsWith("TROIKA_TOKENS"));
  if (refused.length > 0)
    throw new Problem(`${file} changes ${refused.join(", ")}, but ${reason} without --variables.`);
  const warnings = [
    ignored.length > 0 && `ignored ${ignored.join(", ")} in ${file}, because ${reason}`,
    isGone && `there is no file ${file}, so the server's settings are unchanged`,
  ];
  return { bucket, warnings };
}

function restoreWarnings({ authority, variables, tls }: ServerBackup, source: Source): Warnings {
  const pairError = keyPairError(tls);
  return [
    pairError !== undefined &&
      `the backup's public certificate wasn't restored, because ${pairError}. Install it again: see docs/certificates.md#use-a-publicly-trusted-certificate`,
    "tokens that were revoked since the backup are valid again, and so are the old secrets of rotated ones. Newer tokens are unknown. Check them with `sudo troika token --list`, and repeat each revocation and rotation",
    ...unknownSettings(variables).map((unknown) => `in the backup, ${ignoredText(unknown)}`),
    authority["ca.key"] === undefined &&
      "the backup contains no CA, so clients and pools need the new ca.pem, unless you have supplied the old CA",
    Boolean(variables.S3_URL) &&
      source.type === "new" &&
      !source.variables.S3_URL &&
      "the old server's bucket is not used, so files are stored on this server's disk",
  ];
}

async function checkCertificates(found: Found, source: Source, options: InstallOptions): Promise<void> {
  const { directory, force } = options;
  const isCopied = source.type === "given" && directory !== undefined;
  if (isCopied) await requireKeyPairs(resolve(directory), source.host);
  if (found.type === "empty") return;
  // Check the merged result: the new directory's TLS files overwrite the host's, and its other files remain.
  const host = isCopied ? { ...source.host, tls: { ...found.host.tls, ...source.host.tls } } : found.host;
  await requireKeyPairs(found.paths.host, host, { isRenewed: source.type !== "given" });
  if (!force) await requireAcceptedCertificate({ ...found, host }, options);
}

export async function planInstallation(machine: Systemd, options: InstallOptions): Promise<Plan> {
  const { root } = machine;
  requireUsableLink(root);
  const found = await inspect(pathsIn(root));
  const rehearses = isRehearsal(found, options);
  if (rehearses) requireRehearsalFlags(options);
  // A restore supplies the new cluster's names and settings, so it is planned before the source.
  const planned = await planRestore(found, options);
  const restore =
    planned && rehearses
      ? { ...planned, rehearsal: { bucket: bucketOf(planned.server.variables) } }
      : planned;
  if (rehearses && found.type === "empty")
    requireOtherBucket(restore?.rehearsal, await givenVariables(options));
  if (rehearses) requireOtherNames(options, (restore?.record ?? found.record?.restore)?.old_urls);
  const refill = await planRefill(found, options);
  const source = await planSource(found, options, restore);
  checkSettingNames(found, source, options);
  await refuseMisplacedSettings(machine, found, source);
  await checkCertificates(found, source, options);
  const variables = await planVariables(found, options);
  const backup = await planBackup(root, found, source, options.backupTo, restore);
  const imported = restore?.record.folder ?? refill;
  if (imported !== undefined) await requireIntactBackup(imported, options);
  const bucketWarning = await checkBucket(found, source, variables.bucket, options);
  if (source.type === "given") await requireRecentPeersOf(source.host);
  else if (found.type !== "empty") await requireRecentPeersOf(found.host);
  // The other hosts' health is checked last, as close to the restart as possible.
  if (found.type !== "empty" && !options.force) await requireQuorumWithout(found.host);

  const warnings = [
    ...(restore === undefined ? [] : restoreWarnings(restore.server, source)),
    ...variables.warnings,
    bucketWarning !== undefined && bucketWarning,
    source.type === "given" &&
      options.directory === undefined &&
      "the certificate was not renewed, because this machine does not hold the cluster's CA: see docs/reference/hosts.md#make-hosts-equal",
    backup?.mount === mountOf(root, found.paths.host) &&
      `${backup.folder} is on the same disk as the server's data, so copy it to another machine`,
  ];
  const first = caseOf(found, source, restore);
  const chosen: Case = refill === undefined ? first : { type: "refill", folder: refill, first };
  return {
    ...chosen,
    source,
    bucket: variables.bucket,
    backup,
    isRehearsal: rehearses,
    warnings: warnings.filter((warning) => warning !== false),
  };
}

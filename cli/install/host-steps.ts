/**
 * The steps that put a host's files in place and start it. host.ts combines them, and states the invariants
 * that they keep.
 */
import { chmodSync, existsSync, mkdirSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { writePrivate } from "../../process/files/write-private.ts";
import { FIRST_REPLICA } from "../../src/api/constants.ts";
import { VERSION } from "../../src/config/version.ts";
import { trustOwnHost } from "../connection/own-host.ts";
import { type InstallRecord, updateRecord } from "../hosts/record.ts";
import type { Paths } from "../system/paths.ts";
import { freePort } from "../system/ports.ts";
import { readTokens } from "../tokens/secrets-file.ts";
import { keyPairError } from "./certificates.ts";
import { forbidFounding, type HostFiles, readHost, type Texts, textsIn, writeHost } from "./host-files.ts";
import { HOST_USER, isAlone, startService } from "./host-service.ts";
import { ensureUser, type Machine, provideNode, type Step } from "./machine.ts";
import { realPath } from "./mounts.ts";
import { shareOldCluster } from "./old-cluster.ts";
import type { InstallOptions } from "./options.ts";
import { confirmToken, dropOtherHostsTokens, ensureToken, tokenName, writeAddress } from "./own-tokens.ts";
import type { Plan } from "./plan.ts";
import type { Restore } from "./plan-restore.ts";
import type { Source } from "./plan-source.ts";
import { importBackup } from "./restore.ts";
import { acceptInvitation, adopt, createCluster, renewHosts } from "./root-directory.ts";

/** One run of `hosts install`. */
export interface Installation {
  readonly machine: Machine;
  readonly paths: Paths;
  readonly options: InstallOptions;
  readonly plan: Plan;
}

async function createDirectories(machine: Machine, paths: Paths): Promise<void> {
  await ensureUser(machine, HOST_USER);
  for (const directory of [paths.etc, dirname(paths.host)]) mkdirSync(directory, { recursive: true });
  for (const directory of [paths.hosts, paths.host]) {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    chmodSync(directory, 0o700);
  }
  // Checking the top directory's owner is enough, because chown changes it last. That also keeps the service
  // out until everything inside has been changed.
  if (statSync(paths.host).uid !== Number(await machine.run("id", "-u", HOST_USER)))
    await machine.run("chown", "-R", "-P", `${HOST_USER}:`, realPath(paths.host));
}

function replicaOf(source: Source): string {
  if (source.type === "invited") return source.invitation.replica;
  return source.type === "renewed" ? source.replica : FIRST_REPLICA;
}

export function syncDisks({ machine, paths }: Installation): Promise<string> {
  return machine.run("sync", "-f", paths.etc, paths.host);
}

function preparationOf({ paths, options, plan }: Installation): string {
  return {
    new: `Create a cluster with its certificates in ${paths.hosts}, and an operator token in ${paths.admin}`,
    invited: `Copy the cluster's CA to ${paths.hosts}, and create an operator token in ${paths.admin}`,
    renewed: "Renew the host's certificate",
    given: `Use the settings and certificates in ${options.directory ?? paths.host}`,
  }[plan.source.type];
}

/**
 * Returns the initial steps of every installation. They populate root's directory without affecting a running
 * host.
 * @param intent State to record, so that a later run can finish this one.
 * @param authority The CA of a restored cluster, which its clients already trust.
 */
export function prepareSteps(
  installation: Installation,
  intent: InstallRecord = {},
  authority?: Texts,
): readonly Step[] {
  const { machine, paths, options } = installation;
  const { source } = installation.plan;
  const replica = replicaOf(source);
  async function prepare(): Promise<void> {
    // Write the record first. Without it, `inspect` would mistake an interrupted run's keys for ones that the
    // operator created.
    await updateRecord(paths.hosts, { join: undefined, ...intent });
    if (source.type === "given") return;
    // `hosts init` must read an existing host's current tokens, and not an outdated copy in root's directory.
    if (existsSync(join(paths.host, "host.json"))) await adopt(paths, replica);
    if (source.type === "new") await createCluster(paths, source, installation.plan.isRehearsal, authority);
    else if (source.type === "invited") await acceptInvitation(paths, source.invitation);
    else await renewHosts(paths, replica, options);
  }
  return [
    [`Set up the user ${HOST_USER} and ${paths.host}`, () => createDirectories(machine, paths)],
    ...provideNode(machine),
    [preparationOf(installation), prepare],
  ];
}

interface OwnToken {
  readonly folder: string;
  /** Creates the token, unless the host's settings already list it. */
  readonly ensure: () => Promise<void>;
}

/** Returns the tokens that root and the backup job need. */
function ownTokens({ paths, plan }: Installation, host: HostFiles): readonly OwnToken[] {
  // If the host runs without tokens, don't create one, which would lock out its clients.
  if (plan.source.type === "given" && readTokens(paths.variables, host.variables).length === 0) return [];
  function token(directory: string, stem: string, role: "operator" | "backup"): OwnToken {
    const name = isAlone(host) ? stem : tokenName(stem, host.settings.replica);
    return { folder: directory, ensure: () => ensureToken(paths.variables, directory, name, role) };
  }
  const admin = token(paths.admin, "admin", "operator");
  return plan.backup === undefined ? [admin] : [admin, token(paths.job, "nightly-backup", "backup")];
}

/**
 * Tests the tokens at the running host, and replaces those that were revoked. A joining host must have joined
 * first.
 */
export async function confirmTokens(installation: Installation): Promise<void> {
  const { paths } = installation;
  trustOwnHost(paths);
  for (const { folder, ensure } of ownTokens(installation, await readHost(paths.host)))
    await confirmToken(folder, ensure);
}

/** Writes the host's directory, and the credentials of root and the backup job. */
async function placeHost(installation: Installation, host: HostFiles, isJoining: boolean): Promise<void> {
  const { paths, plan } = installation;
  // Sync first, so that a power loss can't leave a host without its CA and installation record.
  await syncDisks(installation);
  // Write the marker before host.json, so that an invited host can never start without it.
  if (isJoining) await forbidFounding(paths.host);
  await writeHost(paths.host, host);
  await shareOldCluster(paths);
  // Root's copy of the tokens is deleted only once the host has its own.
  if (plan.source.type !== "given") await adopt(paths, replicaOf(plan.source));
  for (const { folder, ensure } of ownTokens(installation, await readHost(paths.host))) {
    await ensure();
    await writeAddress(folder, host);
  }
  await dropOtherHostsTokens(paths.variables, host.settings.replica);
  // Make everything durable before the service starts accepting data.
  await syncDisks(installation);
}

/** Starts or restarts the host at its public address. */
export function startStep(installation: Installation, { is_joining = false } = {}): Step {
  const { machine, paths } = installation;
  const { source } = installation.plan;
  const own = join(paths.hosts, replicaOf(source));
  async function start(): Promise<void> {
    await placeHost(installation, source.type === "given" ? source.host : await readHost(own), is_joining);
    // Delete root's copy of a restored public certificate, or a later run would overwrite a renewed one with
    // it.
    for (const name of ["public.pem", "public.key"]) rmSync(join(own, "tls", name), { force: true });
    await startService(machine);
    if (!is_joining) await confirmTokens(installation);
  }
  return [`Install troika.service and start version ${VERSION}`, start];
}

/**
 * Returns the step that imports a backup. A write from a client would make the import impossible to finish,
 * so the host listens on a random loopback port until the import is complete, even across reboots.
 */
export function importStep(installation: Installation, { record, server, rehearsal }: Restore): Step {
  const { machine, paths, options, plan } = installation;
  const own = join(paths.hosts, replicaOf(plan.source));
  async function importUnseen(): Promise<void> {
    const host = await readHost(own);
    const settings = { ...host.settings, public: `https://127.0.0.1:${await freePort()}` };
    // The operator's public certificate is installed after the import.
    const tls = textsIn(join(own, "tls"), ["ca.pem", "host.key", "host.pem"]);
    await placeHost(installation, { ...host, settings, tls }, false);
    await startService(machine);
    // A resumed restore doesn't need the flag again, because only that flag gives a host the old bucket.
    const hasOldBucket =
      Boolean(server.variables.S3_URL) && host.variables.S3_URL === server.variables.S3_URL;
    await importBackup(
      record.folder,
      paths.admin,
      { ...options, reuseBucket: options.reuseBucket === true || hasOldBucket },
      "The restore is incomplete, so the server is not accepting clients yet.",
    );
    // The certificate is saved first, because a run that finds `is_imported` skips this step.
    if (rehearsal === undefined && keyPairError(server.tls) === undefined)
      await writePrivate(join(own, "tls"), server.tls);
    await updateRecord(paths.hosts, { restore: { ...record, is_imported: true } });
  }
  return [`Import ${record.folder} before accepting clients`, importUnseen];
}

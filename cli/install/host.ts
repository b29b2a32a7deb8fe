/** `hosts install`: installs, upgrades or restores a host as a service. */

import { randomBytes } from "node:crypto";
import { chmodSync, mkdirSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { writePrivate } from "../../process/files/private-folder.ts";
import { VERSION } from "../../src/config/version.ts";
import { remindOfFinalizing } from "../cluster/finalize-reminder.ts";
import { clientUrls, localUrl } from "../host-settings/public-names.ts";
import { initHosts } from "../hosts/init.ts";
import { jsonText, updateRecord } from "../hosts/record.ts";
import { type Paths, pathsIn } from "../system/paths.ts";
import { freePort } from "../system/ports.ts";
import { print, warn } from "../terminal/output.ts";
import { BACKUP_UNIT, backUpNow, hasClusterJob, installBackupJob } from "./backup-job.ts";
import { type HostFiles, readHost, textsIn, writeHost } from "./host-files.ts";
import { HOST_USER, isAlone, startService } from "./host-service.ts";
import { ensureUser, type Machine, perform, provideNode, type Step } from "./machine.ts";
import { realPath } from "./mounts.ts";
import { dropRefusedToken, ensureToken, writeAddress } from "./own-tokens.ts";
import { type InstallOptions, type NewCluster, type Plan, planInstallation, type Restore } from "./plan.ts";
import { probe } from "./probe.ts";
import { importBackup } from "./restore.ts";
import { isHandWritten } from "./systemd.ts";

const FIRST_REPLICA = "coordinator-1";

async function createDirectories(machine: Machine, paths: Paths): Promise<void> {
  await ensureUser(machine, HOST_USER);
  for (const folder of [paths.etc, dirname(paths.host)]) mkdirSync(folder, { recursive: true });
  for (const folder of [paths.hosts, paths.host]) {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    chmodSync(folder, 0o700);
  }
  // chown changes the directory itself last, so the service cannot enter it meanwhile.
  if (statSync(paths.host).uid !== Number(await machine.run("id", "-u", HOST_USER)))
    await machine.run("chown", "-R", "-P", `${HOST_USER}:`, realPath(paths.host));
}

/** Writes the cluster into root's folder. What an interrupted run has left there was never in use. */
async function createCluster(paths: Paths, cluster: NewCluster, restore: Plan["restore"]): Promise<void> {
  const variables = join(paths.hosts, "variables.json");
  rmSync(join(paths.hosts, FIRST_REPLICA), { recursive: true, force: true });
  await writePrivate(paths.authority, restore?.server.authority ?? {});
  await writePrivate(paths.hosts, { "variables.json": jsonText(cluster.variables) });
  await ensureToken(variables, paths.admin, "admin", "operator");
  await initHosts({
    directory: paths.hosts,
    cluster_id: `troika-${randomBytes(4).toString("hex")}`,
    // The host must reach itself, wherever its public name points.
    peers: { [FIRST_REPLICA]: `https://127.0.0.1:${cluster.peerPort}` },
    public_names: cluster.public_names,
    publicPort: cluster.publicPort,
    variables,
  });
  rmSync(variables);
}

/** From now on the host's directory has the only file of tokens, and `hosts init` reads that one. */
async function adopt(paths: Paths, replica: string): Promise<void> {
  await updateRecord(paths.hosts, { host: { directory: paths.host, replica } });
  rmSync(join(paths.hosts, replica, "variables.json"), { force: true });
}

function stepsOf(
  machine: Machine,
  { source, restore, refill, backup }: Plan,
  options: InstallOptions,
): readonly Step[] {
  const paths = pathsIn(machine.root);
  const replica = source.type === "renewed" ? source.replica : FIRST_REPLICA;
  const sync = () => machine.run("sync", "-f", paths.etc, paths.host);

  async function writeCredentials(folder: string, name: string, role: "operator" | "backup"): Promise<void> {
    const host = await readHost(paths.host);
    await dropRefusedToken(folder);
    if ((await ensureToken(paths.variables, folder, name, role)) && !isAlone(host))
      warn(
        `${paths.variables} has a new token, so copy that file to the other hosts, and over your own copy`,
      );
    await writeAddress(folder, host);
  }

  async function place(host: HostFiles): Promise<void> {
    await sync();
    await writeHost(paths.host, host);
    if (source.type !== "given") {
      await adopt(paths, replica);
      await writeCredentials(paths.admin, "admin", "operator");
    }
    if (backup !== undefined) await writeCredentials(paths.job, "nightly-backup", "backup");
    await sync();
  }

  async function prepare(): Promise<void> {
    await updateRecord(paths.hosts, restore === undefined ? {} : { restore: restore.record });
    if (source.type === "new") await createCluster(paths, source, restore);
    if (source.type !== "renewed") return;
    await adopt(paths, replica);
    const { publicName: public_names, publicPort } = options;
    await initHosts({
      directory: paths.hosts,
      cluster_id: undefined,
      peers: {},
      public_names,
      publicPort,
      variables: undefined,
    });
  }

  /** A client's write would end the import for good. So the host listens where no client looks, even after a reboot. */
  async function importUnseen({ record, server }: Restore): Promise<void> {
    const own = join(paths.hosts, replica);
    const host = await readHost(own);
    const settings = { ...host.settings, public: `https://127.0.0.1:${await freePort()}` };
    await place({ ...host, settings, tls: textsIn(join(own, "tls"), ["ca.pem", "host.key", "host.pem"]) });
    await startService(machine);
    await importBackup(
      record.folder,
      paths.admin,
      options.acceptLoss === true,
      "The restore is not complete, so the server admits no clients yet.",
    );
    await writePrivate(join(own, "tls"), server.tls);
    await updateRecord(paths.hosts, { restore: { ...record, is_imported: true } });
  }

  async function start(): Promise<void> {
    await place(source.type === "given" ? source.host : await readHost(join(paths.hosts, replica)));
    // A restored certificate for clients is passed on once. Later it would replace a renewed one.
    for (const name of ["public.pem", "public.key"])
      rmSync(join(paths.hosts, replica, "tls", name), { force: true });
    await startService(machine);
  }

  const preparation = {
    new: `Create a cluster with its certificates in ${paths.hosts}, and an operator's token in ${paths.admin}`,
    renewed: "Renew the host's certificate",
    given: `Use the settings and certificates of ${options.directory ?? paths.host}`,
  }[source.type];
  const steps: readonly (Step | undefined)[] = [
    [`Set up the user ${HOST_USER} and ${paths.host}`, () => createDirectories(machine, paths)],
    ...provideNode(machine),
    [preparation, prepare],
    restore && [`Import ${restore.record.folder}, before clients are admitted`, () => importUnseen(restore)],
    [`Install troika.service, and start version ${VERSION}`, start],
    refill === undefined
      ? undefined
      : [
          `Add the files of ${refill} that the server lacks`,
          () =>
            importBackup(
              refill,
              paths.admin,
              options.acceptLoss === true,
              "The server runs, but may still lack files.",
            ),
        ],
    backup && [`Install the nightly backup to ${backup.folder}`, () => installBackupJob(machine, backup)],
    backup && options.backupTo !== undefined
      ? ["Make a backup", () => backUpNow(machine, backup)]
      : undefined,
    ["Save the changes to the disk", sync],
  ];
  return steps.filter((step) => step !== undefined);
}

async function printNextSteps(paths: Paths, { source, restore }: Plan): Promise<void> {
  const host = await readHost(paths.host);
  const [url] = clientUrls(host.settings);
  print("");
  print(`Troika ${VERSION} runs. Its dashboard is at ${url}/dashboard`);
  if (source.type !== "given") print(`To sign in, use the token in ${join(paths.admin, "token")}.`);
  if (restore !== undefined) print(`Pools and clients go on when ${url} leads to this server.`);
  else if (isAlone(host)) print(`To add a proving machine: sudo troika token gpu-1 prover --out gpu-1`);
  else
    print(
      "This is one of several hosts. Before you stop another one, check the whole cluster: troika cluster --check",
    );
  const health = probe(`${localUrl(host.settings)}/replicas/${host.settings.replica}/health`);
  await remindOfFinalizing(health.then(({ body }) => JSON.parse(body)));
}

export async function installHost(machine: Machine, options: InstallOptions): Promise<void> {
  const plan = await planInstallation(machine.root, options);
  const steps = stepsOf(machine, plan, options);
  try {
    if (options.dryRun) {
      print("Nothing is changed. Without --dry-run, the command takes these steps:");
      for (const [description] of steps) print(`- ${description}`);
    } else {
      await perform(machine, steps);
      await printNextSteps(pathsIn(machine.root), plan);
    }
  } finally {
    // The run that completes a failed one may no longer know that it follows a restore.
    for (const warning of plan.warnings) warn(warning);
  }
  if (plan.backup !== undefined || hasClusterJob(machine)) return;
  warn(
    isHandWritten(machine, BACKUP_UNIT)
      ? `${BACKUP_UNIT} was installed by hand, and still runs its own copy of Troika. To replace it, add --backup-to FOLDER`
      : "there is no backup on this machine. To get one each night, run `sudo troika hosts install --backup-to FOLDER`",
  );
}

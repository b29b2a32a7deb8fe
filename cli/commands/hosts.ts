/** `hosts` and `serve`: a cluster on the user's own machines. */

import { resolve } from "node:path";
import type { Command } from "commander";
import { UsageProblem } from "../../process/problem.ts";
import { NODE_ID } from "../../src/api/members.ts";
import { PORT_MAX, wholeNumber } from "../connection/flags.ts";
import { withPublicName } from "../host-settings/public-names.ts";
import type { InitOptions } from "../hosts/init.ts";
import type { InstallOptions } from "../install/options.ts";
import type { Addressee } from "../server/ask-host.ts";
import { PATHS } from "../system/paths.ts";

interface InitFlags extends Pick<InitOptions, "publicPort" | "variables" | "from"> {
  readonly name: InitOptions["peers"] | undefined;
  readonly publicName: readonly string[] | undefined;
  readonly clusterId: string | undefined;
}

function originIn(text: string): string | undefined {
  const [, url] = /^(https?:\/\/[^/?#@\s]+)\/?$/.exec(text) ?? [];
  return url !== undefined && URL.canParse(url) ? url : undefined;
}

/** @param flag what the text follows on the command line */
function peerIn(text: string, flag: string, nth: number): Addressee {
  const [, name, rest = ""] = /^([^=]+)=(.*)$/.exec(text) ?? [];
  const url = originIn(rest);
  if (name === undefined || url === undefined)
    throw new UsageProblem(
      `${flag} is "${text}", but it must be like coordinator-${nth}=https://10.0.0.${nth}:9443.`,
    );
  if (!NODE_ID.test(name))
    throw new UsageProblem(
      `A replica cannot be called "${name}": the names are coordinator-1, coordinator-2 and so on, whatever the machines are called. ` +
        `Write, for example, ${flag.startsWith("--") ? `${flag} ` : ""}coordinator-${nth}=${url}.`,
    );
  return { name, address: url };
}

export function withPeer(text: string, peers: InitOptions["peers"] = {}): InitOptions["peers"] {
  const { name, address } = peerIn(text, "--name", Object.keys(peers).length + 1);
  if (name in peers) throw new UsageProblem("A replica is named twice: give each --name once.");
  return { ...peers, [name]: address };
}

function ownAddress(text: string): string {
  const url = originIn(text);
  if (url !== undefined) return new URL(url).origin;
  throw new UsageProblem(`--address is "${text}", but it must be like https://10.0.0.1:9443.`);
}

function entrance(text: string): string {
  if (URL.canParse(text) && /^https?:\/\//.test(text)) return text;
  throw new UsageProblem(
    `--from is "${text}", but it must be like https://troika-entrance.example.workers.dev.`,
  );
}

const PUBLIC_NAME =
  "a name or address by which clients reach the cluster, for its certificates; can be repeated";

function addInstallVerbs(command: Command): void {
  command
    .command("install")
    .description("install this machine's host as a service of systemd; repeat it to upgrade")
    .argument(
      "[dir]",
      "an invitation, or a directory from hosts init; without it, a new server is a cluster of its own",
    )
    .option("--public-name <name>", PUBLIC_NAME, withPublicName)
    .option("--public-port <n>", "port for clients (default: 8443)", wholeNumber("public-port", 1, PORT_MAX))
    .option(
      "--variables <file>",
      "variables of a new or restored server, or of the bucket to which a server's files move",
    )
    .option("--backup-to <folder>", "back up into this folder, now and every night")
    .option(
      "--restore <folder>",
      "create the server from a folder of --backup-to, or from one of its generations",
    )
    .option("--accept-loss", "restore a folder whose files are missing, cut or damaged")
    .option("--reuse-bucket", "with --restore: keep the S3 bucket of the old server, which must be gone")
    .option("--force", "restart this host even if the cluster stops meanwhile")
    .option("--dry-run", "show the steps, and change nothing")
    .action(async (directory: string | undefined, flags: InstallOptions) => {
      const { thisMachine } = await import("../install/machine.ts");
      const { installHost } = await import("../install/host.ts");
      const { orProblem } = await import("../connection/target.ts");
      await orProblem("The installation stopped", installHost(thisMachine(), { ...flags, directory }));
    });
  command
    .command("invite")
    .description(
      "write the folder with which another machine joins this host's cluster, or replaces a lost host",
    )
    .argument(
      "<replica=url>",
      "its name, and where the other hosts reach it, like coordinator-2=https://10.0.0.2:9443",
    )
    .requiredOption("--out <folder>", "a new folder for the invitation")
    .option(
      "--address <url>",
      "on a single server: where the other hosts reach it (default: its address on the way to the new host)",
      ownAddress,
    )
    .action(async (text: string, flags: { readonly out: string; readonly address?: string }) => {
      const { name, address } = peerIn(text, "The host", 2);
      const { thisMachine } = await import("../install/machine.ts");
      const { inviteHost } = await import("../install/invite.ts");
      await inviteHost(thisMachine(), { ...flags, invited: { name, address: new URL(address).origin } });
    });
  // Only the unit of the backup job calls this.
  command
    .command("complete-backup", { hidden: true })
    .description("add the server's settings to its backup, and report the success")
    .action(async () => {
      const { completeBackup } = await import("../install/server-backup.ts");
      await completeBackup(PATHS);
    });
}

export function hostsCommand(command: Command): void {
  addInstallVerbs(command);
  command
    .command("init")
    .description("write a directory for each host")
    .argument("<dir>", "where the directories are written")
    .option(
      "--name <replica=url>",
      "once for each replica, like coordinator-1=https://10.0.0.1:9443",
      withPeer,
    )
    .option("--public-name <name>", PUBLIC_NAME, withPublicName)
    .option("--variables <file>", "variables of the cluster, among them the tokens")
    .option(
      "--public-port <n>",
      "port for clients on every host (default: 8443)",
      wholeNumber("public-port", 1, PORT_MAX),
    )
    .option("--cluster-id <id>", "name of the cluster (default: troika)")
    .option("--from <url>", "entrance of a cluster on Cloudflare that moves to the hosts", entrance)
    .action(async (directory: string, { name = {}, clusterId, publicName, ...flags }: InitFlags) => {
      const { initHosts } = await import("../hosts/init.ts");
      const warnings = await initHosts({
        ...flags,
        directory: resolve(directory),
        peers: name,
        public_names: publicName,
        cluster_id: clusterId,
      });
      console.log(`${directory} has a directory for each host.`);
      for (const warning of warnings) console.error(`warning: ${warning}`);
    });
  command
    .command("move-files")
    .description("move the files of a stopped host from its disk to the bucket in its variables.json")
    .argument("<dir>", "the directory of the host")
    .action(async (directory: string) => {
      const { moveFiles } = await import("../hosts/move-files.ts");
      console.log(await moveFiles(resolve(directory)));
    });
}

export function serveCommand(command: Command): void {
  command
    .argument("<dir>", "the directory that hosts init wrote for this host")
    .action(async (directory: string) => {
      const { serve } = await import("../server/serve.ts");
      await serve(resolve(directory));
    });
}

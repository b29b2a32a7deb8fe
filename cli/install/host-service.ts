/** Starts a host's systemd service, and waits until it is running this release. */

import { constants, existsSync, lstatSync, readlinkSync, realpathSync } from "node:fs";
import { dirname } from "node:path";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { VERSION } from "../../src/config/version.ts";
import { localUrl } from "../host-settings/public-names.ts";
import { callOwnReplica } from "../server/call-host.ts";
import { listeningAt } from "../server/host-process.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { pathsIn } from "../system/paths.ts";
import { probe } from "../system/probe.ts";
import { hostUnit } from "../system/units.ts";
import { ownHost, ownView } from "./cluster-link.ts";
import { type HostFiles, publicCertificate, readHost } from "./host-files.ts";
import { firstInaccessiblePath, type Machine } from "./machine.ts";
import { restart, troikaCommand, unitWord, writeUnit } from "./systemd.ts";

export const HOST_USER = "troika";
export const HOST_UNIT = "troika.service";
const START_MS = 180_000;
const RESPONSE_MS = 5_000;
const FIRST_UNPRIVILEGED_PORT = 1_024;

export const isAlone = ({ settings }: HostFiles): boolean =>
  Object.keys(settings.peers).length === 1 && settings.from === undefined;

async function requireResponse(directory: string, host: HostFiles): Promise<void> {
  const { settings, tls } = host;
  const url = localUrl(settings);
  const { body, shows } = await probe(url);
  if (url.startsWith("https:") && !shows(publicCertificate(host) ?? tls["host.pem"]))
    throw new Error(`another program is listening at ${url}`);
  const { version } = JSON.parse(body);
  if (version === undefined) throw new Error(`${url} returned ${body}`);
  if (version !== VERSION)
    throw new Problem(
      `The host runs version ${version}, not ${VERSION}. Check \`systemctl cat troika\` for a drop-in that overrides ExecStart.`,
    );
  await asOwnerOf(directory, () =>
    callOwnReplica({ directory, settings }, "/observe", { what: "leadership" }, RESPONSE_MS),
  );
  // Don't wait for readiness in a multi-host cluster. This host may be the first to start, or may not have
  // joined yet.
  if (!isAlone(host)) return;
  // Check the live membership too, because the first server's host.json doesn't list the hosts that it
  // invited.
  if (((await ownView(ownHost(host)))?.voters ?? 1) > 1) return;
  const ready = await probe(`${url}/readyz`);
  if (ready.status === 200) return;
  const { code, detail } = JSON.parse(ready.body);
  // Lost storage is permanent, so throw a Problem to stop the retries.
  throw code === "storage-lost" ? new Problem(sentence(String(detail))) : new Error(detail);
}

const isLink = (path: string): boolean =>
  lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true;

/** Throws a {@link Problem} if the host's directory is a symlink that the service couldn't follow. */
export function requireUsableLink(root: string): void {
  const { host } = pathsIn(root);
  if (!isLink(host)) return;
  if (!existsSync(host))
    throw new Problem(
      `${host} is a link to ${readlinkSync(host)}, which doesn't exist. Mount its disk, or create that directory.`,
    );
  const target = realpathSync(host);
  unitWord(target);
  const closed = firstInaccessiblePath(dirname(target), constants.S_IXOTH);
  if (closed !== undefined)
    throw new Problem(
      `${host} is a link to ${target}, but the service has no access to ${closed}. Replace the link with a bind mount.`,
    );
}

export async function startService(machine: Machine): Promise<void> {
  const directory = pathsIn(machine.root).host;
  const host = await readHost(directory);
  const isLowPort = listeningAt(host.settings.public).port < FIRST_UNPRIVILEGED_PORT;
  // Don't put any text from host.json into the unit, because the service can modify that file.
  const unit = hostUnit(
    "host",
    {
      user: HOST_USER,
      command: troikaCommand(machine, "serve", directory),
      settings: isLowPort ? ["AmbientCapabilities=CAP_NET_BIND_SERVICE"] : [],
    },
    isLink(directory) ? unitWord(realpathSync(directory)) : undefined,
  );
  await writeUnit(machine, HOST_UNIT, unit);
  await restart(machine, HOST_UNIT, START_MS, () => requireResponse(directory, host));
}

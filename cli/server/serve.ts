/** `serve DIR`: runs the replica and the router of one host until it is stopped. */

import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import { listenForStop } from "../../process/stop-signal.ts";
import { BACKUP_STATUS_FILE } from "../../src/config/backup-status.ts";
import { ignoredText } from "../../src/config/unknown-names.ts";
import { unknownSettings } from "../../src/config/unknown-settings.ts";
import {
  type HostSettings,
  noTokensWarning,
  readSettings,
  readVariables,
} from "../host-settings/settings.ts";
import { inEnvironment, refuseMisplaced } from "../project/critical-settings.ts";
import { refuseRootIn } from "../system/ownership.ts";
import { portState, portStateBy } from "../system/ports.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import { writeWorker } from "../worker/worker.ts";
import { callOwnReplica, type OwnReplica } from "./call-host.ts";
import { watchCapacity } from "./capacity-watch.ts";
import { expiryWarnings } from "./expiry.ts";
import { logTo } from "./host-log.ts";
import { certificatesOf, listeningAt, startHost } from "./host-process.ts";
import { openHostStore } from "./host-store.ts";
import { watchOldHosts } from "./old-hosts.ts";
import { markAsServed, refuseOutdatedPeers } from "./outdated-peers.ts";
import { watchSettings } from "./settings-watch.ts";
import { watchTokens } from "./token-watch.ts";
import { transferLeadership } from "./transfer-leadership.ts";
import { inHostFiles } from "./unread-files.ts";

/**
 * How long in-flight requests have to finish at shutdown. It is short because a stopping workerd leaves new
 * connections hanging, and their clients fail over to another host only once it has exited.
 */
export const GRACE_MS = 200;
const MARGIN_MS = 5_000;
const RESPONSE_MS = 2_000;
const POLL_MS = 100;

/**
 * Checks that the host's ports are free. Waits briefly, because after a restart the previous process may
 * still be finishing requests.
 */
async function requireFreeAddresses(
  { public: url, peers, replica }: HostSettings,
  hasIpv6: boolean,
): Promise<void> {
  const deadline = Date.now() + GRACE_MS + MARGIN_MS;
  for (const address of [url, peers[replica] ?? ""]) {
    const { host, port } = listeningAt(address, hasIpv6);
    const state = await portStateBy(deadline, port, host.replace(/^\[(.*)\]$/, "$1"));
    if (state === "no-such-address")
      throw new Problem(
        `${host} is not an address of this machine. Check that this is the directory of the right host. If the address has changed, see docs/reference/hosts.md#change-addresses.`,
      );
    if (state === "forbidden")
      throw new Problem(
        `This user isn't allowed to listen on port ${port}. Use a port above 1023, or grant CAP_NET_BIND_SERVICE.`,
      );
    if (state === "in-use")
      throw new Problem(
        `Port ${port} is already in use${host === "*" ? "" : ` on ${host}`}. Check whether this host is already running, or stop the other program.`,
      );
  }
}

/**
 * Waits until the replica responds. The request also prompts a new replica to look for its peers and
 * bootstrap the cluster.
 */
async function waitForReplica(own: OwnReplica, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await callOwnReplica(own, "/observe", { what: "leadership" }, RESPONSE_MS);
      return;
    } catch {
      await sleep(POLL_MS);
    }
  }
}

/**
 * Wakes an idle cluster with a read. Otherwise, until the next request, this replica wouldn't learn of a
 * leader elected while it was down, and the leader wouldn't know that it is back.
 */
async function wakeCluster(own: OwnReplica): Promise<void> {
  const query = { type: "circuit-keys", names: [], capabilities: [] } as const;
  // Ignore errors, since there may not be a quorum yet.
  await callOwnReplica(own, "/read", { query, consistency: "linearizable" }, RESPONSE_MS).catch(() => {});
}

export async function serve(directory: string): Promise<void> {
  refuseRootIn(directory);
  const settings = readSettings(directory);
  const [output, errors] = [logTo(process.stdout), logTo(process.stderr)];
  const say = (line: string) => output(`host: ${line}\n`);
  const file = join(directory, "variables.json");
  const variables = readVariables(file);
  if (configurationIn(file, variables).tokens === undefined)
    say(
      `warning: ${noTokensWarning([settings.public, settings.from ?? settings.peers[settings.replica] ?? settings.public])}`,
    );
  refuseMisplaced(variables, `in ${file}`, { ...inHostFiles(directory), ...inEnvironment() });
  // Parsing the settings has already reported the near misses.
  for (const unknown of unknownSettings(variables))
    if (unknown.meant === undefined) say(`warning: ${ignoredText(unknown)}`);
  const hasIpv6 = (await portState(0, "::")) !== "no-such-address";
  await requireFreeAddresses(settings, hasIpv6);
  await refuseOutdatedPeers({ directory, settings });
  const store = await openHostStore(directory, variables);
  const worker = join(directory, "run");
  const wasm = await writeWorker(worker);
  markAsServed(directory);
  const options = { directory, settings, worker, wasm, variables, hasIpv6, tokens: join(worker, "tokens") };
  for (const warning of expiryWarnings(certificatesOf(options))) say(warning);
  const endWatch = watchTokens(file, options.tokens, say);
  const endSettingsWatch = watchSettings(file, variables, options.tokens, say);
  symlinkSync(join(directory, BACKUP_STATUS_FILE), join(options.tokens, BACKUP_STATUS_FILE));
  const host = startHost({
    ...options,
    variables: { ...options.variables, ...store?.variables },
    grace_ms: GRACE_MS,
    attach({ stdout, stderr }) {
      stdout.on("data", output);
      stderr.on("data", errors);
    },
    say,
  });
  const endCapacityWatch = watchCapacity(join(directory, "storage"), options.tokens);
  const stop = listenForStop("troika", () => host.kill());
  const { signal } = stop;
  try {
    const stopped = signal.aborted ? undefined : once(signal, "abort");
    const replicaReady = waitForReplica({ directory, settings }, host.ending);
    await Promise.race([host.failed, stopped, replicaReady]);
    if (!signal.aborted) {
      say(`${settings.replica} of cluster ${settings.cluster_id} serves clients at ${settings.public}`);
      void wakeCluster({ directory, settings });
      void watchOldHosts({ directory, settings }, options.tokens, say, host.ending);
    }
    await Promise.race([host.failed, stopped]);
  } finally {
    await transferLeadership({ directory, settings }, say);
    await host.end();
    await store?.close();
    endWatch();
    endSettingsWatch();
    endCapacityWatch();
    stop.dispose();
  }
}

/** `serve DIR`: runs the replica and the router of one host until it is stopped. */

import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import { listenForStop } from "../../process/stop-signal.ts";
import { BACKUP_STATUS_FILE } from "../../src/config/backup-status.ts";
import {
  type HostSettings,
  noTokensWarning,
  readSettings,
  readVariables,
} from "../host-settings/settings.ts";
import { refuseRootIn } from "../system/ownership.ts";
import { portState, portStateBy } from "../system/ports.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import { writeWorker } from "../worker/worker.ts";
import { askOwn, type OwnReplica } from "./ask-host.ts";
import { expiryWarnings } from "./expiry.ts";
import { handOver } from "./hand-over.ts";
import { logTo } from "./host-log.ts";
import { certificatesOf, listeningAt, startHost } from "./host-process.ts";
import { openHostStore } from "./host-store.ts";
import { watchSettings } from "./settings-watch.ts";
import { watchTokens } from "./token-watch.ts";

/**
 * Requests under way end within this time, or are cut off. It is short, because workerd leaves new connections without an answer as
 * soon as it has been asked to end: their clients go on at another host only when it is gone.
 */
export const GRACE_MS = 200;
const MARGIN_MS = 5_000;
const ANSWER_MS = 2_000;
const PAUSE_MS = 100;

/** After a restart, the former process may still finish its requests. */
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

/** Waits for the replica's first answer. The request also makes a new replica look for the others, to bootstrap the group. */
async function untilAnswered(own: OwnReplica, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      await askOwn(own, "/observe", { what: "leadership" }, ANSWER_MS);
      return;
    } catch {
      await sleep(PAUSE_MS);
    }
  }
}

/**
 * A read wakes the group if it is idle. Otherwise the replica would not hear of a leader that was elected while it was away, and the
 * leader would not hear that it is back, until the next request.
 */
async function takePart(own: OwnReplica): Promise<void> {
  const query = { type: "circuit-keys", names: [] } as const;
  // Without a majority there is nothing to take part in yet.
  await askOwn(own, "/read", { query, consistency: "linearizable" }, ANSWER_MS).catch(() => {});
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
  const hasIpv6 = (await portState(0, "::")) !== "no-such-address";
  await requireFreeAddresses(settings, hasIpv6);
  const store = await openHostStore(directory, variables);
  const worker = join(directory, "run");
  const wasm = await writeWorker(worker);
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
  const stop = listenForStop("troika", () => host.kill());
  const { signal } = stop;
  try {
    const stopped = signal.aborted ? undefined : once(signal, "abort");
    const answers = untilAnswered({ directory, settings }, host.ending);
    await Promise.race([host.failed, stopped, answers]);
    if (!signal.aborted) {
      say(`${settings.replica} of cluster ${settings.cluster_id} serves clients at ${settings.public}`);
      void takePart({ directory, settings });
    }
    await Promise.race([host.failed, stopped]);
  } finally {
    await handOver({ directory, settings }, say);
    await host.end();
    await store?.close();
    endWatch();
    endSettingsWatch();
    stop.dispose();
  }
}

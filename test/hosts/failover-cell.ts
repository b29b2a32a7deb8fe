/**
 * Runs one scenario ("cell") of the failover matrix on three real hosts, and prints any violated guarantees
 * as JSON. `failover.test.ts` starts this script in a separate network namespace, so that client packets can
 * be dropped too.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../cluster/harness.ts";
import type { Cell } from "../failover/cells.ts";
import { FOLLOWER, Scenario, variablesOf } from "../failover/guarantees.ts";
import { type BuiltWorker, type Host, startHosts } from "../support/hosts.ts";
import { dropPackets } from "../support/links.ts";

export interface CellRun {
  readonly cell: Cell;
  readonly worker: BuiltWorker;
  /** The path of the LD_PRELOAD library that makes storage I/O hang. */
  readonly library: string;
  /** The name of the namespace in which this process runs. */
  readonly namespace: string;
}

const { cell, worker, library, namespace }: CellRun = JSON.parse(process.argv[2] ?? "");
const hangsFile = (directory: string): string => join(directory, "storage-hangs");
const cluster = await startHosts({
  worker,
  variables: { ...variablesOf(cell), PROFILE: cell.profile },
  links: true,
  environment: (directory) => ({ LD_PRELOAD: library, STORAGE_HANGS: hangsFile(directory) }),
});

function hostOf(name: string): Host {
  const host = cluster.hosts.get(name);
  if (host === undefined) throw new Error(`there is no host ${name}`);
  return host;
}

function fail(victim: string, fault: Cell["fault"]): void {
  const host = hostOf(victim);
  const own = cluster.links?.namespaceOf(victim) ?? "";
  const port = new URL(host.settings.peers[victim] ?? "").port;
  const [called, answering] = [`tcp dport ${port}`, `tcp sport ${port}`];
  if (fault === "killed") void host.kill();
  else if (fault === "frozen") host.freeze();
  else if (fault === "storage hangs") writeFileSync(hangsFile(host.directory), "");
  else if (fault === "cut incoming") dropPackets(own, { input: [called], output: [answering] });
  else if (fault === "cut outgoing")
    dropPackets(own, { input: [`tcp dport != ${port}`], output: [`tcp sport != ${port}`] });
  else dropPackets(own, { input: ["ip protocol tcp"], output: ["ip protocol tcp"] });
  const open = new URL(host.url).port;
  if (fault === "cut from all") dropPackets(namespace, { input: [`tcp dport ${open}`, `tcp sport ${open}`] });
}

const scenario = new Scenario(cell, {
  fetch,
  urlOf: (name) => hostOf(name).url,
  fail,
  async restart() {
    const hosts = [...cluster.hosts.values()];
    await Promise.all(hosts.map((host) => host.kill()));
    await Promise.all(hosts.map((host) => host.start()));
    await Promise.all(hosts.map(({ url }) => fetch(`${url}/livez`)));
  },
  snapshotBytes: 4_000_000,
  async snapshotBegun() {
    const isBegun = (line: string) => line.includes(FOLLOWER) && line.includes("snapshot: pulling");
    await eventually("a snapshot is under way", async () => cluster.logs.some(isBegun), 60_000);
  },
});
try {
  await scenario.run();
} finally {
  console.error(cluster.logs.join("\n"));
  await cluster.close();
}
console.log(JSON.stringify(scenario.broken));
process.exit();

/**
 * Tests migrating a single-process cluster to three hosts, one replica at a time, while clients keep writing.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { copyFile, mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { RunningGroup } from "../../cli/deploy/running-group.ts";
import { readSettings } from "../../cli/host-settings/settings.ts";
import { issueCertificate } from "../../cli/hosts/certificates.ts";
import { initHosts } from "../../cli/hosts/init.ts";
import { writeConfiguration } from "../../cli/server/host-process.ts";
import { workerdConfiguration } from "../../cli/server/workerd-configuration.ts";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { killOnExit, OWN_SESSION, removeOnExit } from "../support/children.ts";
import { ClusterController, REPLICAS } from "../support/cluster-controller.ts";
import { buildHostWorker } from "../support/hosts.ts";
import { startLoad } from "../support/load/load.ts";
import { copyToMachine, machineOf } from "../support/machines.ts";
import { freePort } from "../support/ports.ts";
import { PATIENT_TIMING } from "../support/timing.ts";

const { default: WORKERD } = createRequire(import.meta.url)("workerd") as { readonly default: string };
const VARIABLES = { BENCH: "on", ...PATIENT_TIMING };

let root: string;
let worker: string;
let wasm: readonly string[];
const children: ChildProcess[] = [];
beforeAll(async () => {
  root = removeOnExit(await mkdtemp(join(tmpdir(), "troika-moving-")));
  worker = join(root, "worker");
  ({ wasm } = await buildHostWorker(worker));
});
afterAll(async () => {
  for (const child of children) child.kill("SIGKILL");
  await rm(root, { recursive: true, force: true });
});

function start(file: string): ChildProcess {
  const child = killOnExit(spawn(WORKERD, ["serve", file], { stdio: "ignore", ...OWN_SESSION }));
  children.push(child);
  return child;
}

/** Starts all three replicas in one process, with its peer port at `entrance`. */
async function startTogether(url: string, entrance: string): Promise<ChildProcess> {
  const authority = join(root, "hosts", "authority");
  await issueCertificate(authority, join(root, "tls"), { replica: "entrance", hostname: "127.0.0.1" });
  await copyFile(join(authority, "ca.pem"), join(root, "tls", "ca.pem"));
  const tls = { key: "../tls/host.key", certificate: "../tls/host.pem", authority: "../tls/ca.pem" };
  await mkdir(join(root, "storage"));
  const configuration = workerdConfiguration({
    sockets: [
      { name: "public", address: new URL(url).host },
      { name: "peers", address: new URL(entrance).host, entrypoint: "PeerEntrance", tls },
    ],
    storage: join(root, "storage"),
    wasm,
    variables: {
      ...VARIABLES,
      CLUSTER_ID: "hosts",
      PEER_SECRET: readFileSync(join(authority, "cluster.key"), "utf8").trim(),
    },
    hostNetwork: { tls },
  });
  await writeFile(join(worker, "together.capnp"), configuration);
  return start(join(worker, "together.capnp"));
}

test("a single-process cluster can migrate to three hosts without an export", {
  timeout: 240_000,
}, async () => {
  const address = async (scheme: string) => `${scheme}://127.0.0.1:${await freePort()}`;
  const peers = Object.fromEntries(
    await Promise.all(REPLICAS.map(async (name) => [name, await address("https")] as const)),
  );
  const [old, from] = [await address("http"), await address("https")];
  const directory = join(root, "hosts");
  await initHosts({ directory, cluster_id: "hosts", peers, publicPort: 1, variables: undefined, from });
  const together = await startTogether(old, from);
  await new ClusterController(old).ready();

  const routers = new Map<string, string>();
  for (const name of REPLICAS) routers.set(name, await address("http"));
  const startHost = async (name: string): Promise<ChildProcess> => {
    const own = machineOf(root, name);
    const url = routers.get(name) ?? "";
    const settings = { ...readSettings(own), public: url };
    const child = start(writeConfiguration({ directory: own, settings, worker, wasm, variables: VARIABLES }));
    await eventually(`the host of ${name} runs`, async () => (await fetch(`${url}/livez`)).ok, 30_000);
    return child;
  };
  const hosts = new Map<string, ChildProcess>();
  for (const name of REPLICAS) hosts.set(name, await startHost(name));

  // Add the first host before starting the load, because a host serves clients only once it is a member.
  await createClient({ url: old }).cluster.add({
    node_id: "coordinator-1",
    address: peers["coordinator-1"] ?? "",
  });
  // Send the load to the first host. Its router can reach each replica both before and after that replica
  // moves.
  const url = routers.get("coordinator-1") ?? "";
  const load = await startLoad({
    ...{ url, replicas: REPLICAS, name: "load" },
    ...{ writers: 2, readers: 1, pause_ms: 20 },
  });
  const group = new RunningGroup(createClient({ url }));
  for (const name of REPLICAS) {
    await group.move(name, peers[name] ?? "");
    await group.healthy();
  }
  // Reconfigure the hosts so that they no longer need the old process, even at startup.
  await initHosts({ directory, cluster_id: "hosts", peers, publicPort: 1, variables: undefined });
  for (const name of REPLICAS) {
    copyToMachine(root, name, "host.json");
    hosts.get(name)?.kill("SIGKILL");
    hosts.set(name, await startHost(name));
    await group.healthy();
  }
  together.kill("SIGKILL");
  const moved = load.acknowledged.length;
  await eventually("writes go on", async () => load.acknowledged.length > moved + 20, 30_000);

  const { members } = await group.view();
  expect(Object.fromEntries(members.map((member) => [member.node_id, member.address]))).toEqual(peers);
  const { broken, events, operations, tasks } = await load.stop();
  expect(broken).toEqual([]);
  expect(Math.min(events, operations, tasks)).toBeGreaterThan(0);
});

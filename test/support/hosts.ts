/**
 * Simulates a three-host cluster with three processes, each with its own directory. The hosts connect to each
 * other over mutual TLS, and each can be killed, frozen, partitioned or upgraded. Clients use plain HTTP on
 * loopback ports.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { type HostSettings, readSettings } from "../../cli/host-settings/settings.ts";
import { initHosts } from "../../cli/hosts/init.ts";
import { writeConfiguration } from "../../cli/server/host-process.ts";
import { GRACE_MS } from "../../cli/server/serve.ts";
import { transferLeadership } from "../../cli/server/transfer-leadership.ts";
import { HOST_WORKER } from "../../cli/worker/build-worker.ts";
import { bundleWorker } from "./bundle.ts";
import { killOnExit, OWN_SESSION, removeOnExit } from "./children.ts";
import { ClusterController, REPLICAS } from "./cluster-controller.ts";
import { createLinks, type Links } from "./links.ts";
import { machineOf } from "./machines.ts";
import { freePort } from "./ports.ts";
import { PATIENT_TIMING } from "./timing.ts";

const { default: WORKERD } = createRequire(import.meta.url)("workerd") as { readonly default: string };

/**
 * A placeholder, because `hosts init` requires a token for non-local addresses. The hosts here run without
 * tokens.
 */
const UNUSED_TOKEN = JSON.stringify([{ name: "unused", role: "viewer", sha256: "0".repeat(64) }]);

/** A bundled Worker, as files for workerd. */
export interface BuiltWorker {
  readonly directory: string;
  readonly wasm: readonly string[];
}

export interface Host {
  readonly directory: string;
  readonly settings: HostSettings;
  /** The URL of the host's router. */
  readonly url: string;
  readonly pid: number;
  /** Starts the host. If `worker` is given, the host runs that build from now on. */
  start(worker?: BuiltWorker): Promise<void>;
  /** Stops the host gracefully, transferring leadership first as `troika serve` does. */
  stop(): Promise<void>;
  /** Sends SIGKILL and waits for the process to exit. */
  kill(): Promise<void>;
  /** Sends SIGSTOP, so that the host stops responding while its connections stay open. */
  freeze(): void;
  thaw(): void;
  /** Deletes the storage. The host must not be running. */
  loseStorage(): Promise<void>;
}

/** The host whose router the clients connect to. It is never chosen as the one to fail. */
export const ENTRY = "coordinator-1";

export interface Hosts {
  readonly group: ClusterController;
  /** Returns the leader's host, first transferring leadership away from {@link ENTRY} if necessary. */
  victim(): Promise<Host>;
  /** The hosts, keyed by replica name. */
  readonly hosts: ReadonlyMap<string, Host>;
  /** The network links between the hosts, if enabled. Clients can still reach a partitioned host. */
  readonly links: Links | undefined;
  /** Every line that the Workers logged. */
  readonly logs: string[];
  close(): Promise<void>;
}

export interface HostsOptions {
  readonly variables?: Readonly<Record<string, string>>;
  /** Per-host overrides of `variables`, keyed by replica name. */
  readonly differences?: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** Run each host in a network namespace, so that it can be partitioned. Requires root. */
  readonly links?: boolean;
  /** The Worker to run. Defaults to a build of this checkout. */
  readonly worker?: BuiltWorker;
  /** Returns extra environment variables for the host with the given directory. */
  readonly environment?: (directory: string) => Readonly<Record<string, string>>;
}

export async function buildHostWorker(directory: string): Promise<BuiltWorker> {
  const { code, wasm } = await bundleWorker(new URL(`../../${HOST_WORKER}`, import.meta.url));
  await mkdir(directory, { recursive: true });
  for (const [name, content] of Object.entries({ "worker.js": code, ...wasm }))
    await writeFile(join(directory, name), content);
  return { directory, wasm: Object.keys(wasm) };
}

export async function startHosts(options: HostsOptions = {}): Promise<Hosts> {
  const root = removeOnExit(await mkdtemp(join(tmpdir(), "troika-hosts-")));
  const links = options.links === true ? createLinks(REPLICAS) : undefined;
  const logs: string[] = [];
  const addresses = REPLICAS.map(async (name, at) => {
    const address = links?.addresses.get(name) ?? `127.0.0.${at + 1}`;
    return [name, `https://${address}:${await freePort()}`] as const;
  });
  const peers = Object.fromEntries(await Promise.all(addresses));
  const variables = join(root, "variables.json");
  await writeFile(variables, JSON.stringify({ TROIKA_TOKENS: UNUSED_TOKEN }));
  await initHosts({ directory: join(root, "hosts"), cluster_id: "hosts", peers, publicPort: 1, variables });
  const worker = options.worker ?? (await buildHostWorker(join(root, "worker")));
  const hosts = new Map<string, HostProcess>();
  for (const name of REPLICAS) {
    const [directory, port] = [machineOf(root, name), await freePort()];
    const settings = { ...readSettings(directory), public: `http://127.0.0.1:${port}` };
    const given = { FAULTS: "on", ...PATIENT_TIMING, ...options.variables, ...options.differences?.[name] };
    const env = { ...process.env, ...options.environment?.(directory) };
    hosts.set(name, new HostProcess({ directory, settings, variables: given, env, worker, links, logs }));
  }
  await Promise.all(Array.from(hosts.values(), (host) => host.start()));
  const group = new ClusterController(hosts.get(ENTRY)?.url ?? "");
  await group.ready();
  return {
    hosts,
    links,
    group,
    async victim() {
      for (;;) {
        const leader = hosts.get(await group.leader());
        if (leader !== undefined && leader !== hosts.get(ENTRY)) return leader;
        await group.client.cluster.transferLeadership();
      }
    },
    logs,
    async close() {
      await Promise.all(Array.from(hosts.values(), (host) => host.kill()));
      links?.close();
      await rm(root, { recursive: true, force: true });
    },
  };
}

class HostProcess implements Host {
  readonly directory: string;
  readonly settings: HostSettings;
  readonly url: string;
  readonly #variables: Readonly<Record<string, string>>;
  readonly #env: NodeJS.ProcessEnv;
  readonly #links: Links | undefined;
  readonly #logs: string[];
  #worker: BuiltWorker;
  #child: ChildProcess | undefined;

  constructor(
    options: Pick<Host, "directory" | "settings"> & {
      readonly variables: Readonly<Record<string, string>>;
      readonly env: NodeJS.ProcessEnv;
      readonly worker: BuiltWorker;
      readonly links: Links | undefined;
      readonly logs: string[];
    },
  ) {
    this.directory = options.directory;
    this.settings = options.settings;
    this.url = options.settings.public;
    this.#variables = options.variables;
    this.#env = options.env;
    this.#worker = options.worker;
    this.#links = options.links;
    this.#logs = options.logs;
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  async start(worker = this.#worker): Promise<void> {
    this.#worker = worker;
    const { directory, settings } = this;
    const { replica, peers } = settings;
    const { hostname, port } = new URL(peers[replica] ?? "");
    // Configure the host's own address as loopback, because a host without tokens serves clients only at a
    // loopback address. `--socket-addr` below binds the real peer address.
    const own = { ...settings, peers: { ...peers, [replica]: `https://127.0.0.1:${port}` } };
    const variables = this.#variables;
    const file = writeConfiguration({
      ...{ directory, settings: own, variables },
      ...{ worker: worker.directory, wasm: worker.wasm },
    });
    const args = ["serve", "--socket-addr", `peers=${hostname}:${port}`];
    const links = this.#links;
    const child = killOnExit(
      links === undefined
        ? spawn(WORKERD, [...args, file], {
            ...OWN_SESSION,
            env: this.#env,
            stdio: ["ignore", "pipe", "pipe"],
          })
        : await this.#spawnInside(links, [...args, "--socket-fd", "public=3", file]),
    );
    const keep = (chunk: Buffer) => void this.#logs.push(...chunk.toString().trimEnd().split("\n"));
    child.stdout?.on("data", keep);
    child.stderr?.on("data", keep);
    this.#child = child;
  }

  /**
   * Spawns workerd in the host's network namespace. The client socket is opened outside it, so it stays
   * reachable during a partition.
   */
  async #spawnInside(links: Links, args: readonly string[]): Promise<ChildProcess> {
    const listening = await listen(Number(new URL(this.url).port));
    const [command = "", ...rest] = links.inside(this.settings.replica, [WORKERD, ...args]);
    const child = spawn(command, rest, {
      ...OWN_SESSION,
      env: this.#env,
      stdio: ["ignore", "pipe", "pipe", listening.fd],
    });
    listening.close();
    return child;
  }

  async stop(): Promise<void> {
    await transferLeadership(this, (line) => this.#logs.push(line));
    const cutOff = setTimeout(() => void this.kill(), GRACE_MS);
    await this.#end("SIGTERM");
    clearTimeout(cutOff);
  }

  kill(): Promise<void> {
    return this.#end("SIGKILL");
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const gone = once(child, "exit");
    child.kill(signal);
    await gone;
    // Let the event loop poll its sockets. Node can report the exit before it notices the closed connections,
    // and `fetch` would then reuse a connection to the dead process.
    await setImmediate();
    await setImmediate();
  }

  freeze(): void {
    this.#child?.kill("SIGSTOP");
  }

  thaw(): void {
    this.#child?.kill("SIGCONT");
  }

  async loseStorage(): Promise<void> {
    const storage = join(this.directory, "storage");
    await rm(storage, { recursive: true });
    await mkdir(storage);
  }
}

/**
 * Opens a listening socket for a child process to inherit. Spawn the child immediately, so that this process
 * doesn't accept any connections.
 */
async function listen(port: number): Promise<{ readonly fd: number; close(): void }> {
  const server = createServer();
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  const { _handle } = server as unknown as { readonly _handle: { readonly fd: number } };
  return { fd: _handle.fd, close: () => void server.close() };
}

/**
 * Emulates Cloudflare by running each Worker script in its own process. Replicas in other scripts are reached
 * through bindings, which miniflare connects across processes. {@link Scripts.wrangler} stands in for
 * `wrangler deploy`, and starts a script with the configuration that wrangler would receive.
 *
 * Cloudflare starts a new router before it stops the old one. To match that, the first script's router runs
 * in a separate process, which clients reach through a proxy.
 */
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Log, LogLevel, Miniflare } from "miniflare";
import { experimental_readRawConfig, type Unstable_RawConfig as RawConfig } from "wrangler";
import type { Deployed, ReadDeployed } from "../../cli/deploy/deployed.ts";
import type { Wrangler } from "../../cli/deploy/run-wrangler.ts";
import { type LocalProxy, openLocalProxy } from "../../cli/local-cluster/local-proxy.ts";
import type { ReplicaStub } from "../../src/protocol/rpc.ts";
import { bundleWorker } from "../support/bundle.ts";
import { removeOnExit } from "../support/children.ts";
import { deployedAs } from "../support/deployed.ts";

const ROOT = join(import.meta.dirname, "..", "..");
/** How long a replaced router keeps running to finish its in-flight requests. */
const ROUTER_ENDS_MS = 6_000;

export class Scripts {
  /** The project directory, which contains the `wrangler.toml` to deploy. */
  readonly root: string;
  readonly logs: string[] = [];
  readonly #variables: Readonly<Record<string, string>>;
  readonly #proxy: LocalProxy;
  readonly #routerPorts: number[];
  readonly #running = new Map<string, Miniflare>();
  readonly #ending = new Set<Promise<void>>();
  readonly #deployed = new Map<string, Deployed>();
  #routers = 0;

  private constructor(
    root: string,
    proxy: LocalProxy,
    routerPorts: number[],
    variables: Readonly<Record<string, string>>,
  ) {
    this.root = root;
    this.#proxy = proxy;
    this.#routerPorts = routerPorts;
    this.#variables = variables;
  }

  /**
   * Creates a project with nothing deployed. `variables` are added to every script, for settings that
   * `npm run deploy` would reject.
   */
  static async open(variables: Readonly<Record<string, string>> = {}): Promise<Scripts> {
    const root = removeOnExit(await mkdtemp(join(tmpdir(), "troika-scripts-")));
    const routerPorts = [1];
    const proxy = await openLocalProxy({ port: 0, runtimePorts: routerPorts, secret: "unused" });
    await writeFile(join(root, "wrangler.toml"), await readFile(join(ROOT, "wrangler.toml"), "utf8"));
    await mkdir(join(root, "registry"));
    return new Scripts(root, proxy, routerPorts, variables);
  }

  /** The URL at which clients reach the first script. */
  get url(): string {
    return `http://127.0.0.1:${this.#proxy.port}`;
  }

  readonly deployed: ReadDeployed = async (name) => this.#deployed.get(name);

  readonly wrangler: Wrangler = async (args) => {
    const at = args.indexOf("--config");
    const config = at < 0 ? join(this.root, "wrangler.toml") : (args[at + 1] ?? "");
    const { rawConfig } = experimental_readRawConfig({ config });
    const { name = "" } = rawConfig;
    await this.#running.get(name)?.dispose();
    const script = await this.#start(name, rawConfig);
    this.#running.set(name, script);
    this.#deployed.set(name, deployedAs(rawConfig));
    await touch(script, rawConfig);
    if (rawConfig.workers_dev === false) return [];
    await this.#replaceRouter(rawConfig);
    return [this.url];
  };

  async close(): Promise<void> {
    await this.#proxy.close();
    await Promise.all([...this.#running.values()].map((script) => script.dispose()));
    await Promise.all(this.#ending);
    await rm(this.root, { recursive: true, force: true });
  }

  async #replaceRouter(config: RawConfig): Promise<void> {
    const old = this.#running.get("router");
    const router = await this.#start(`router-${++this.#routers}`, config);
    this.#running.set("router", router);
    this.#routerPorts[0] = Number((await router.ready).port);
    if (old === undefined) return;
    const ended = new Promise((resolve) => setTimeout(resolve, ROUTER_ENDS_MS)).then(() => old.dispose());
    this.#ending.add(ended);
  }

  /** Starts a script in a new process, which the other processes address as `name`. */
  async #start(name: string, { name: script = "", vars, durable_objects }: RawConfig): Promise<Miniflare> {
    const { code, wasm } = await bundleWorker();
    const compiled = Object.entries(wasm).map(
      ([file, contents]) => [file, { type: "wasm", contents }] as const,
    );
    const variables = { ...vars, ...this.#variables };
    const texts = Object.entries(variables).map(
      ([variable, value]) => [variable, { type: "text" as const, value: String(value) }] as const,
    );
    const objects = (durable_objects?.bindings ?? []).map(
      (binding) =>
        [
          binding.name,
          {
            type: "durable-object" as const,
            worker: binding.script_name ?? script,
            exportName: binding.class_name,
          },
        ] as const,
    );
    const miniflare = new Miniflare({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      resourcePersistencePath: join(this.root, "storage", name),
      unsafeDevRegistryPath: join(this.root, "registry"),
      log: new Log(LogLevel.NONE),
      logRequests: false,
      telemetry: { enabled: false },
      handleStructuredLogs: ({ message }) => this.logs.push(`${name}: ${message}`),
      workers: [
        {
          config: {
            name,
            compatibilityDate: "2026-11-01",
            compatibilityFlags: ["enable_request_signal"],
            manifest: {
              mainModule: "worker.js",
              modulesRoot: "/",
              modules: { "worker.js": { type: "esm", contents: code }, ...Object.fromEntries(compiled) },
            },
            env: { ...Object.fromEntries(texts), ...Object.fromEntries(objects) },
            exports: { Replica: { type: "durable-object", storage: "sqlite" } },
          },
        },
      ],
    });
    await miniflare.ready;
    return miniflare;
  }
}

/**
 * Calls each of a script's replicas by name once. Miniflare passes only IDs between processes, so otherwise a
 * new replica wouldn't know its name.
 */
async function touch(script: Miniflare, { vars, durable_objects }: RawConfig): Promise<void> {
  const own = durable_objects?.bindings?.find(({ script_name }) => script_name === undefined)?.name ?? "";
  const peers = new Map(
    String(vars?.PEERS ?? "")
      .split(",")
      .map((peer) => peer.split("=") as [string, string]),
  );
  const namespace = await script.getDurableObjectNamespace(own);
  for (const nth of [1, 2, 3]) {
    const name = `coordinator-${nth}`;
    if ((peers.get(name) ?? "REPLICA") !== own && own !== `REPLICA_${nth}`) continue;
    const stub = namespace.get(namespace.idFromName(`${vars?.CLUSTER_ID}/${name}`)) as unknown as ReplicaStub;
    await stub.ask("/observe", '{"what":"leadership"}');
  }
}

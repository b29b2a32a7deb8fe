/**
 * Tests the transports between replicas on workerd, in three setups: Durable Objects in one Worker, in three
 * Workers, and in three processes connected by HTTP.
 */
import { spawn } from "node:child_process";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { Miniflare } from "miniflare";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { workerdConfiguration } from "../../cli/server/workerd-configuration.ts";
import { CALLER, CASES } from "../replica/peer-transport.ts";
import { killOnExit } from "../support/children.ts";
import { freePort } from "../support/ports.ts";
import { eventually } from "./harness.ts";

const WORKER = `
  import { DurableObject } from "cloudflare:workers";
  import { parseConfiguration } from "./src/config/configuration.ts";
  import { peerTransport } from "./src/replica/peers/address-transport.ts";
  import { ArrivalOrder } from "./src/replica/peers/arrival-order.ts";
  import { CallDepth } from "./src/replica/peers/call-depth.ts";
  import { respond } from "./src/replica/peers/transport.ts";
  import { stubsOf } from "./src/protocol/stubs.ts";
  import { TestPeer } from "./test/replica/peer-transport.ts";
  export { PeerEntrance } from "./src/peer-entrance.ts";

  export class Replica extends DurableObject {
    #peer;
    #arrivals = new ArrivalOrder(10_000);
    constructor(context, env) {
      super(context, env);
      const own = context.id.name.split("/").at(-1);
      const transport = peerTransport(env, parseConfiguration(env), () => own, () => undefined, new CallDepth(() => {}));
      this.#peer = new TestPeer(own, transport, () => context.abort("ended by a test"));
    }
    ask(path, text) {
      return this.#peer.ask(path, text);
    }
    async fetch(request) {
      const text = await request.text();
      await this.#arrivals.take(request.headers);
      return respond(request, await this.#peer.ask(new URL(request.url).pathname, text));
    }
  }
  export default {
    async fetch(request, env) {
      const caller = stubsOf(env.REPLICA, parseConfiguration(env))("${CALLER}");
      return new Response(await caller.ask("/run", await request.text()));
    },
  };
`;

const { default: WORKERD } = createRequire(import.meta.url)("workerd") as { readonly default: string };
const NAMES = [CALLER, "coordinator-2", "coordinator-3"];

let directory: string;
let code: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "troika-transport-"));
  const { outputFiles } = await build({
    stdin: { contents: WORKER, resolveDir: process.cwd(), loader: "ts" },
    bundle: true,
    format: "esm",
    target: "es2024",
    external: ["cloudflare:*", "node:*"],
    write: false,
  });
  code = outputFiles[0]?.text ?? "";
});
afterAll(() => rm(directory, { recursive: true, force: true }));

/** Starts a workerd process, and returns a function that kills it. */
async function start(
  name: string,
  port: number,
  variables: Readonly<Record<string, string>>,
  peerPort?: number,
): Promise<() => void> {
  const own = join(directory, name);
  await mkdir(join(own, "storage"), { recursive: true });
  await writeFile(join(own, "worker.js"), code);
  const publicSocket = { name: "public", address: `127.0.0.1:${port}` };
  const peerSocket = { name: "peers", address: `127.0.0.1:${peerPort}`, entrypoint: "PeerEntrance" };
  const configuration = workerdConfiguration({
    sockets: peerPort === undefined ? [publicSocket] : [publicSocket, peerSocket],
    storage: join(own, "storage"),
    variables: { CLUSTER_ID: "transport", ...variables },
    wasm: [],
    ...(peerPort === undefined ? {} : { hostNetwork: {} }),
  });
  await writeFile(join(own, "config.capnp"), configuration);
  const child = killOnExit(spawn(WORKERD, ["serve", join(own, "config.capnp")], { stdio: "inherit" }));
  await eventually(`${name} listens`, async () => {
    const response = await fetch(`http://127.0.0.1:${port}/`, { method: "POST" }).catch(() => undefined);
    await response?.body?.cancel();
    return response !== undefined;
  });
  return () => void child.kill("SIGKILL");
}

async function startObjects(port: number): Promise<readonly (() => void)[]> {
  return [await start("objects", port, {})];
}

/** Runs each replica in its own Worker, which the others reach through a binding. */
async function startWorkers(port: number): Promise<readonly (() => void)[]> {
  const bindings = NAMES.map((_, at) => (at === 0 ? "REPLICA" : `REPLICA_${at + 1}`));
  const objects = bindings.map((binding, at) => [
    binding,
    { type: "durable-object" as const, worker: `troika-${at + 1}`, exportName: "Replica" },
  ]);
  const PEERS = NAMES.map((name, at) => `${name}=${bindings[at]}`).join(",");
  const miniflare = new Miniflare({
    host: "127.0.0.1",
    port,
    telemetry: { enabled: false },
    workers: NAMES.map((_, at) => ({
      config: {
        name: `troika-${at + 1}`,
        compatibilityDate: "2026-11-01",
        manifest: {
          mainModule: "worker.js",
          modulesRoot: "/",
          modules: { "worker.js": { type: "esm", contents: code } },
        },
        env: {
          CLUSTER_ID: { type: "text", value: "transport" },
          PEERS: { type: "text", value: PEERS },
          ...Object.fromEntries(objects),
        },
        exports: { Replica: { type: "durable-object", storage: "sqlite" } },
      },
    })),
  });
  await miniflare.ready;
  return [() => void miniflare.dispose()];
}

async function startProcesses(port: number): Promise<readonly (() => void)[]> {
  const ports = await Promise.all(NAMES.map(() => freePort()));
  const PEERS = NAMES.map((name, at) => `${name}=http://127.0.0.1:${ports[at]}`).join(",");
  const PEER_KEYS = NAMES.map((name) => `${name}=${"5".repeat(64)}`).join(",");
  return Promise.all(
    NAMES.map(async (name, at) => {
      const own = name === CALLER ? port : await freePort();
      return start(name, own, { HOST_REPLICA: name, PEERS, PEER_KEYS }, ports[at]);
    }),
  );
}

describe.each([
  ["objects", startObjects],
  ["Workers", startWorkers],
  ["processes", startProcesses],
])("the peer transport between %s", (_, startAll) => {
  let url: string;
  let ends: readonly (() => void)[];
  beforeAll(async () => {
    const port = await freePort();
    url = `http://127.0.0.1:${port}/`;
    ends = await startAll(port);
  });
  afterAll(() => {
    for (const end of ends) end();
  });

  test.each(Object.keys(CASES))("%s", async (name) => {
    const response = await fetch(url, { method: "POST", body: name });
    expect(await response.text()).toBe("passed");
  });
});

/**
 * `npm start -- --apart`: runs each replica of a local cluster in its own process. They communicate the same
 * way as self-hosted replicas.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { sharedKey } from "../../src/config/shared-key.ts";
import { MORE_TOKENS } from "../../src/config/tokens.ts";
import { variables as schema } from "../../src/config/variables.ts";
import { startHost } from "../server/host-process.ts";
import { freePort } from "../system/ports.ts";
import type { Supervisor } from "../system/supervisor.ts";
import { writeWorker } from "../worker/worker.ts";
import { HOST } from "./layout.ts";
import { logOf } from "./logs.ts";
import { localVariables, type RuntimeOptions } from "./runtime.ts";

const GRACE_MS = 3_000;
/** Matches the settings that don't apply, because the processes use the local file store, and find each other. */
const IGNORED = /^(?:S3_|PEER|JURISDICTION$|LOCATION_HINTS$)/;

export interface SeparateProcesses extends Omit<Supervisor, "ending" | "restart"> {
  /** Ports of the routers, in the order of the replicas. */
  readonly ports: readonly number[];
}

/** Selects the settings for each process from a project's variables, and converts them to text. */
export function hostVariables(project: Readonly<Record<string, unknown>>): Readonly<Record<string, string>> {
  const settings = Object.entries(project)
    .filter(([name]) => (Object.hasOwn(schema.shape, name) || MORE_TOKENS.test(name)) && !IGNORED.test(name))
    .map(([name, value]) => [name, typeof value === "string" ? value : JSON.stringify(value)]);
  return Object.fromEntries(settings);
}

/** @param project The variables from `wrangler.toml` and `.dev.vars`. */
export async function startSeparateProcesses(
  { layout, logs, secrets, say }: Omit<RuntimeOptions, "port" | "config">,
  project: Readonly<Record<string, unknown>>,
): Promise<SeparateProcesses> {
  const names = layout.members.map(({ name }) => name);
  const url = async () => `http://${HOST}:${await freePort()}`;
  const peers = Object.fromEntries(await Promise.all(names.map(async (name) => [name, await url()])));
  const routers = await Promise.all(names.map(url));
  const worker = join(layout.directory, "worker");
  const wasm = await writeWorker(worker);
  const key = randomBytes(32).toString("hex");
  const hosts = names.map((replica, at) =>
    startHost({
      directory: join(layout.persistDirectory, replica),
      settings: {
        v: 1,
        replica,
        cluster_id: layout.clusterId,
        public: routers[at] ?? "",
        peers,
        keys: Object.fromEntries(names.map((name) => [name, sharedKey(key, replica, name)])),
      },
      worker,
      wasm,
      variables: { ...hostVariables(project), ...localVariables(layout), ...secrets },
      grace_ms: GRACE_MS,
      attach({ stdout, stderr }) {
        const log = (line: string) => (logOf(line) === "wrangler" ? replica : logOf(line));
        logs.attach(stdout, log);
        logs.attach(stderr, log);
      },
      say,
    }),
  );
  return {
    ports: routers.map((router) => Number(new URL(router).port)),
    failed: Promise.race(hosts.map(({ failed }) => failed)),
    async end() {
      await Promise.all(hosts.map((host) => host.end()));
    },
    kill() {
      for (const host of hosts) host.kill();
    },
  };
}

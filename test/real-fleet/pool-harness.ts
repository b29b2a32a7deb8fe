/**
 * Runs real pools inside the test process, with external circuits and shell scripts as provers. This is
 * faster than fleet.ts, because there are no pool processes to start and no proofs for the cluster to verify.
 */
import { createHash, randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TaskResponse } from "../../src/api/tasks.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import type { PoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { type FileServer, startFileServer } from "../worker-sim/artifacts/file-server.ts";

const HERE = new URL("../../", import.meta.url);

export interface PoolSettings {
  readonly env?: NodeJS.ProcessEnv;
  /** Overrides the parsed configuration, for values that the environment variables don't allow. */
  readonly configuration?: Partial<PoolConfiguration>;
  readonly url?: string;
  readonly fetch?: typeof fetch;
}

export interface RunningPool {
  readonly worker_id: string;
  /** The home directory of the pool's commands. */
  readonly home: string;
  readonly log: readonly string[];
  /** Reads the lines of a file that the pool's commands have written to `home`. */
  lines(name: string): readonly string[];
  touch(name: string): void;
  drain(): void;
}

export interface PoolHarness {
  readonly client: Client;
  readonly bucket: FileServer;
  /** Registers an external circuit. */
  circuit(): Promise<string>;
  /**
   * Starts a pool.
   *
   * @param commands The entries of its provers file, keyed by circuit.
   */
  pool(commands: Readonly<Record<string, object>>, settings?: PoolSettings): Promise<RunningPool>;
  /** Puts a file into the bucket. */
  file(content?: string): { readonly url: string; readonly sha256: string; readonly bytes: number };
  submit(circuit: string, body?: object): Promise<string>;
  ended(taskId: string): Promise<TaskResponse>;
  close(): Promise<void>;
}

/** Builds a provers file entry that runs a shell script for each proof. `$0` is the output path. */
export function script(text: string, more: object = {}): object {
  return { run: ["/bin/sh", "-c", text, "{output}", "{files}"], grace_s: 1, ...more };
}

/**
 * Builds a provers file entry for a long-running program. It runs `load` once, and then `prove` for each job,
 * with the output path in `$output`.
 */
export function longRunningScript(load: string, prove: string, more: object = {}): object {
  const run = ["/bin/sh", "-c", `${load}; while read -r output; do ${prove}; done`];
  return { run, job: "{output}", grace_s: 1, ...more };
}

/**
 * Sets up a client, a bucket and a pool factory for the cluster at `url`.
 *
 * @param checkout The checkout from which the pool's code is loaded.
 */
export async function openPoolHarness(url: string, checkout: URL = HERE): Promise<PoolHarness> {
  const load = (path: string) => import(new URL(path, checkout).href);
  // Up to 0.9.0, the module and its function had different names.
  const oldPath = "worker-sim/pool/pool-group.ts";
  const createPool: typeof import("../../worker-sim/pool/pool.ts").createPool = existsSync(
    new URL(oldPath, checkout),
  )
    ? (await load(oldPath)).createPoolGroup
    : (await load("worker-sim/pool/pool.ts")).createPool;
  const settings: typeof import("../../worker-sim/pool/configuration.ts") = await load(
    "worker-sim/pool/configuration.ts",
  );
  const metrics: typeof import("../../worker-sim/pool/metrics.ts") = await load("worker-sim/pool/metrics.ts");
  const clients: typeof import("../../src/client/index.ts") = await load("src/client/index.ts");
  const client = createClient({ url });
  const bucket = await startFileServer();
  const closers: (() => Promise<void>)[] = [];
  return {
    client,
    bucket,
    async circuit() {
      const name = `job-${randomUUID().slice(0, 8)}`;
      await client.circuits.put(name, { system: "external" });
      return name;
    },
    async pool(commands, { env: more, configuration, url: TROIKA_URL = url, fetch } = {}) {
      const home = mkdtempSync(join(tmpdir(), "troika workshop "));
      const workerId = `pool-${randomUUID().slice(0, 8)}`;
      const env = {
        PATH: process.env.PATH,
        HOME: home,
        TROIKA_URL,
        WORKER_ID: workerId,
        CONCURRENCY: "1",
        DRAIN_MS: "0",
        CIRCUITS: Object.keys(commands).join(),
        ARTIFACTS_DIR: join(home, "cache"),
        PROVERS_FILE: join(home, "provers.json"),
        ...more,
      };
      writeFileSync(env.PROVERS_FILE, JSON.stringify({ circuits: commands }));
      const log: string[] = [];
      const pool = await createPool({
        configuration: { ...settings.readPoolConfiguration(env), ...configuration },
        client: clients.createClient({ url: TROIKA_URL, ...(fetch && { fetch }) }),
        metrics: new metrics.PoolMetrics(),
        log: (message, fields = {}) => log.push(`${message} ${JSON.stringify(fields)}`),
        env,
        read_every_ms: 1_000,
      });
      const running = pool.run();
      closers.push(async () => {
        pool.drain();
        await running;
        rmSync(home, { recursive: true, force: true, maxRetries: 3 });
      });
      const path = (name: string) => join(home, name);
      return {
        worker_id: workerId,
        home,
        log,
        drain: pool.drain,
        lines: (name) =>
          existsSync(path(name)) ? readFileSync(path(name), "utf8").split("\n").slice(0, -1) : [],
        touch: (name) => writeFileSync(path(name), ""),
      };
    },
    file(content = randomUUID()) {
      const path = `/${randomUUID()}`;
      bucket.files.set(path, Buffer.from(content));
      const sha256 = createHash("sha256").update(content).digest("hex");
      return { url: bucket.url + path, sha256, bytes: content.length };
    },
    submit: async (circuit, body) =>
      (await client.tasks.submit(circuit, { input: { n: randomUUID() }, ...body })).task_id,
    ended: (taskId) => client.tasks.wait(taskId, { timeout_ms: 90_000 }),
    async close() {
      await Promise.all(closers.map((close) => close()));
      await bucket.close();
    },
  };
}

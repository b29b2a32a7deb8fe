/** `troika/testing`: a real cluster for the tests of a program that uses Troika. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { writeWorker } from "../cli/worker/worker.ts";
import { startGuarded } from "../process/guarded.ts";
import { LAUNCHER } from "../process/installation.ts";
import type { RegisteredCircuit } from "../src/api/circuits.ts";
import { type Client, createClient } from "../src/client/index.ts";
import { parseConfiguration } from "../src/config/configuration.ts";
import { addCircuit, type CircuitFiles } from "./add-circuit.ts";
import { readBundle, type WorkerBundle } from "./bundle.ts";
import { startRuntime, TEST_VARIABLES } from "./runtime.ts";

export type { CircuitFiles };

type Variables = Readonly<Record<string, string>>;

export interface ClusterOptions {
  /** Variables of the Worker, as in `wrangler.toml`. There are three replicas unless `REPLICAS` says otherwise. */
  readonly variables?: Variables;
  /** Also starts `troika pool`, with one thread. An object gives it variables, such as `PROVERS_FILE`. */
  readonly pool?: boolean | Variables;
  /** An operator's token for the client and the pool, if `variables` has `TROIKA_TOKENS`. */
  readonly token?: string;
  /** Keeps the state there, for a later cluster. By default it is removed by `close`. */
  readonly directory?: string;
}

export interface TestCluster {
  readonly url: string;
  readonly client: Client;
  /** The names of the replicas, from `coordinator-1` on. */
  readonly replicas: readonly string[];
  /** The lines that the Worker and the pool have logged, oldest first. */
  readonly logs: readonly string[];
  /** Registers a circuit from local files, as `troika circuits add` does. Rejects with the message of that command. */
  addCircuit(name: string, files: CircuitFiles): Promise<RegisteredCircuit>;
  /** Waits until there is a leader, and returns its name. Rejects if no majority runs. */
  leader(): Promise<string>;
  /** The replica answers nobody until it is started again. It keeps its storage. */
  stop(replica: string): Promise<void>;
  start(replica: string): Promise<void>;
  /** Ends the pool and the cluster. It may be called again. */
  close(): Promise<void>;
}

const TIMEOUT_MS = 60_000;
const POLL_MS = 25;
const POOL_GRACE_MS = 2_000;
const SHOWN_LINES = 15;

let bundle: Promise<WorkerBundle> | undefined;

async function loadBundle(): Promise<WorkerBundle> {
  const directory = await mkdtemp(join(tmpdir(), "troika-worker-"));
  try {
    await writeWorker(directory);
    return await readBundle(directory);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

function failure(what: string, logs: readonly string[]): Error {
  return new Error(`${what}. The last log lines:\n${logs.slice(-SHOWN_LINES).join("\n")}`);
}

async function until<Value>(
  what: string,
  logs: readonly string[],
  look: () => Promise<Value | false | null | undefined>,
): Promise<Value> {
  // The waiting time is counted, because the test may have replaced the clock.
  for (let waited = 0; waited < TIMEOUT_MS; waited += POLL_MS) {
    const value = await look();
    if (value) return value;
    await sleep(POLL_MS);
  }
  throw failure(`Timed out after ${TIMEOUT_MS / 1_000} s waiting for ${what}`, logs);
}

async function leaderOf(client: Client): Promise<string | undefined> {
  // A read wakes an idle cluster, and succeeds only when a majority confirms a leader.
  await client.tasks.list({ limit: 1 });
  const { leader } = await client.cluster.get();
  const status = leader ? await client.status(leader, { retry_for_ms: 0 }).catch(() => undefined) : undefined;
  return status?.is_leader ? status.node_id : undefined;
}

/** Returns the function that ends the pool. The pool also ends when this process is killed. */
async function startPool(variables: Variables, logs: string[]): Promise<() => Promise<void>> {
  const pool = startGuarded({
    command: process.execPath,
    args: [...LAUNCHER, "pool"],
    cwd: process.cwd(),
    env: {
      ...process.env,
      CONCURRENCY: "1",
      DRAIN_MS: "0",
      METRICS_PORT: "",
      TROIKA_TOKEN_FILE: "",
      SPOOL_DIR: "",
      ...variables,
    },
    grace_ms: POOL_GRACE_MS,
  });
  let started = false;
  for (const input of [pool.stdout, pool.stderr]) {
    createInterface({ input }).on("line", (line) => {
      logs.push(line);
      started ||= input === pool.stdout && /\bstarted\b/.test(line);
    });
  }
  try {
    await until("the pool to start", logs, async () => {
      if (pool.stderr.readableEnded) throw failure("The pool exited during startup", logs);
      return started;
    });
  } catch (error) {
    await pool.end();
    throw error;
  }
  return pool.end;
}

/** Resolves when the cluster accepts writes. Each cluster has its own port and state, so several can run at once. */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const { pool = false, token } = options;
  // Parsing the variables here names a wrong one at once.
  parseConfiguration({ ...TEST_VARIABLES, ...options.variables });
  bundle ??= loadBundle();
  const { url, names, logs, directory, stop } = await startRuntime(await bundle, options);
  const client = createClient({ url, ...(token === undefined ? {} : { token }) });
  let endPool: (() => Promise<void>) | undefined;
  let closed: Promise<void> | undefined;
  const close = (): Promise<void> => (closed ??= Promise.resolve(endPool?.()).then(stop));
  try {
    await until("the cluster to become ready", logs, () => client.ready());
    if (pool !== false) {
      const own = { TROIKA_URL: url, TROIKA_TOKEN: token ?? "", ARTIFACTS_DIR: join(directory, "artifacts") };
      endPool = await startPool({ ...own, ...(pool === true ? {} : pool) }, logs);
    }
  } catch (error) {
    await close();
    throw error;
  }
  return {
    url,
    client,
    replicas: names,
    logs,
    addCircuit: (name, files) => addCircuit({ url, token }, name, files),
    leader: () => until("a leader", logs, () => leaderOf(client)),
    stop: (replica) => client.fault(replica, "stop"),
    start: (replica) => client.fault(replica, "start"),
    close,
  };
}

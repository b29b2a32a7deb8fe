/**
 * A whole cluster on real workerd through miniflare: router and replicas, SQLite on disk. Reached over HTTP on a
 * loopback port, as any client would. It proves what runs in one process here; it does not prove the platform's
 * output gate across machines, nor its eviction.
 */

import type { TestContext } from "vitest";
import type { Bucket } from "../../src/files/r2.ts";
import type { ReplicaStub } from "../../src/protocol/rpc.ts";
import { type RuntimeOptions, startRuntime } from "../../testing/runtime.ts";
import { bundleWorker } from "../support/bundle.ts";

/** Used if the variables or the environment have `PRODUCTION`: JSON with conditions of test/support/production-rules.ts. */
const PRODUCTION_WORKER = new URL("../support/production-worker.ts", import.meta.url);

/**
 * With this profile, a busy machine causes no election, so a test can expect its leader to stay. Its rare heartbeats also save processor
 * time. A test whose subject is timing names its own profile.
 */
const PATIENT = { PROFILE: "geo" };

export interface ClusterOptions extends RuntimeOptions {
  /** Behind miniflare's proxy, which normalizes paths and compresses answers. */
  readonly proxied?: boolean;
}

export interface Reply<Body> {
  readonly status: number;
  /** Parsed; undefined where the answer has no body. */
  readonly body: Body;
  readonly text: string;
  readonly headers: Headers;
}

export interface Cluster {
  readonly url: string;
  readonly directory: string;
  /** The configured replicas, `coordinator-1` and on. */
  readonly names: readonly string[];
  /** Every line that the Worker logged, oldest first. */
  readonly logs: string[];
  fetch(path: string, init?: RequestInit): Promise<Response>;
  /** A JSON answer. */
  json<Body = Record<string, unknown>>(path: string, init?: RequestInit): Promise<Reply<Body>>;
  /** A body that is a string is sent as it stands. */
  post<Body = Record<string, unknown>>(
    path: string,
    body: unknown,
    headers?: Record<string, string>,
  ): Promise<Reply<Body>>;
  fault(replica: string, action: string): Promise<void>;
  /** The store of files, past the router. */
  bucket(): Promise<Bucket>;
  /** Asks one replica past the router, as a router or a peer would. No client can. */
  call(replica: string, path: string, body: unknown): Promise<Record<string, unknown>>;
  /**
   * Has the platform take these replicas out of memory, or all of them, as it does with idle objects after some
   * seconds; their open sockets are kept. Waits until nothing is pending there, so the group must be idle.
   */
  evict(...replicas: readonly string[]): Promise<void>;
  /** Ends every process, does what is to be done meanwhile, and starts again on the same storage. */
  restart(whileDown?: () => Promise<void>): Promise<void>;
  stop(): Promise<void>;
}

async function reply<Body>(response: {
  readonly status: number;
  readonly headers: unknown;
  text(): Promise<string>;
}): Promise<Reply<Body>> {
  const text = await response.text();
  const body = (text === "" ? undefined : JSON.parse(text)) as Body;
  return { status: response.status, body, text, headers: response.headers as Headers };
}

export async function startCluster(options: ClusterOptions = {}, entry?: URL): Promise<Cluster> {
  const PRODUCTION = options.variables?.PRODUCTION ?? process.env.PRODUCTION;
  const prefix = PRODUCTION ? "production/" : "";
  const runtime = await startRuntime(
    await bundleWorker(entry ?? (PRODUCTION ? PRODUCTION_WORKER : undefined)),
    {
      ...options,
      variables: { ...(PRODUCTION ? { PRODUCTION, PROFILE: "cloudflare" } : PATIENT), ...options.variables },
    },
    !options.proxied,
  );
  const { directory, names, logs, variables, restart, stop } = runtime;
  const cluster: Cluster = {
    get url() {
      return runtime.url;
    },
    directory,
    names,
    logs,
    fetch: (path, init) => fetch(new URL(path, runtime.url), init),
    json: async (path, init) => reply(await cluster.fetch(path, init)),
    post: (path, body, headers = {}) =>
      cluster.json(path, {
        method: "POST",
        body: typeof body === "string" ? body : JSON.stringify(body),
        headers: { "content-type": "application/json", ...headers },
      }),
    fault: async (replica, action) => {
      const { status, text } = await cluster.post(`/api/v1/faults/${replica}`, { action });
      if (status !== 200) throw new Error(`fault ${action} on ${replica}: ${status} ${text}`);
    },
    bucket: async () => (await runtime.miniflare.getR2Bucket("FILES")) as unknown as Bucket,
    call: async (replica, path, body) => {
      const namespace = await runtime.miniflare.getDurableObjectNamespace("REPLICA");
      const stub = namespace.get(namespace.idFromName(`${prefix}${variables.CLUSTER_ID}/${replica}`));
      const { ask } = stub as unknown as ReplicaStub;
      const text = await ask.call(stub, path, JSON.stringify(body));
      if (text === undefined) throw new Error(`${replica} does not hear its peers`);
      return JSON.parse(text);
    },
    evict: async (...replicas) => {
      for (const replica of replicas.length > 0 ? replicas : cluster.names) {
        const name = `${prefix}${variables.CLUSTER_ID}/${replica}`;
        await runtime.miniflare.unsafeEvictDurableObject("troika", "Replica", {
          name,
          webSockets: "hibernate",
        });
      }
    },
    restart,
    stop,
  };
  return cluster;
}

/** A ready cluster that ends with the test. Tests that mostly wait take one each, and run concurrently. */
export async function ownCluster(context: TestContext, options?: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  context.onTestFinished(() => cluster.stop());
  await ready(cluster);
  return cluster;
}

/**
 * Polls until `condition` gives something; the error says what was waited for and what was seen last. The default leaves time for a busy
 * machine.
 */
export async function eventually<Result>(
  what: string,
  condition: () => Promise<Result | undefined | false>,
  timeoutMs = 30_000,
): Promise<Result> {
  const deadline = Date.now() + timeoutMs;
  let last: unknown;
  // Each poll takes processor time from what it waits for.
  let pause_ms = 20;
  do {
    try {
      const result = await condition();
      if (result) return result;
      last = result;
    } catch (error) {
      last = error;
    }
    await new Promise((resolve) => setTimeout(resolve, pause_ms));
    pause_ms = Math.min(1.15 * pause_ms, 100);
  } while (Date.now() < deadline);
  throw new Error(`not within ${timeoutMs} ms: ${what}; last seen: ${String(last)}`);
}

export function ready(cluster: Cluster): Promise<boolean> {
  return eventually("the cluster is ready", async () => (await cluster.fetch("/readyz")).status === 200);
}

/**
 * The answer of a route for health or readiness once it reports no problem. After the whole process was paused, it does so for a moment,
 * until the leader has heard from the others again.
 */
export function healthyAnswer<Body = Record<string, unknown>>(
  cluster: Cluster,
  path: string,
): Promise<Reply<Body>> {
  return eventually(`${path} reports no problem`, async () => {
    const answer = await cluster.json<Body>(path);
    const { status = "" } = answer.body as { readonly status?: string };
    return answer.status === 200 && !["degraded", "unhealthy"].includes(status) && answer;
  });
}

/** Waits until every replica responds, knows the leader and reports no problem. */
export function allHealthy(cluster: Cluster): Promise<boolean> {
  return eventually("every replica is healthy", async () => {
    const healths = await Promise.all(cluster.names.map((name) => cluster.json(`/replicas/${name}/health`)));
    return healths.every(({ body }) => body.status === "healthy");
  });
}

/** Waits until all replicas have applied the same log. Only for times without writes. */
export function settled(cluster: Cluster): Promise<boolean> {
  return eventually("every replica has applied everything", async () => {
    const statuses = await Promise.all(cluster.names.map((name) => cluster.json(`/replicas/${name}/status`)));
    const last = Math.max(...statuses.map(({ body }) => Number(body.last_log_index)));
    return statuses.every(({ body }) => body.commit_index === last && body.applied_index === last);
  });
}

/** The one leader that a majority of the replicas names. */
export function leaderOf(cluster: Cluster): Promise<string> {
  return eventually("one leader that a majority names", async () => {
    const votes = new Map<string, number>();
    for (const name of cluster.names) {
      const { status, body } = await cluster.json<{ raft?: { leader_id?: string } }>(
        `/replicas/${name}/health`,
      );
      const leader = status === 200 ? body.raft?.leader_id : undefined;
      if (leader) votes.set(leader, (votes.get(leader) ?? 0) + 1);
    }
    return [...votes].find(([, count]) => count > cluster.names.length / 2)?.[0];
  });
}

export async function followersOf(cluster: Cluster): Promise<readonly string[]> {
  const leader = await leaderOf(cluster);
  return cluster.names.filter((name) => name !== leader);
}

export function event(kind: string, body: object): { readonly event: object } {
  return { event: { Critical: { [kind]: body } } };
}

/**
 * Writes as the contract tells clients to: repeated under one key until it is acknowledged, for as long as the answer
 * says that a repeat is safe.
 */
export async function acknowledged<Body = Record<string, unknown>>(
  cluster: Cluster,
  path: string,
  body: object | string,
  key: string,
): Promise<Body> {
  for (const deadline = Date.now() + 20_000; ; ) {
    const reply = await cluster.post<Body>(path, body, { "idempotency-key": key });
    if (reply.status < 300) return reply.body;
    if (reply.status < 503 || Date.now() > deadline) throw new Error(`${key}: ${reply.status} ${reply.text}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

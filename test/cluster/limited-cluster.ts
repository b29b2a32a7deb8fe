/**
 * Runs a load while the router and three replicas share workerd's limit of 128 MB. The isolate must never be
 * replaced, no election may occur, every request must finish, and workers must keep completing tasks.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../src/client/index.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { untilReady } from "../support/troika.ts";
import { startWorkerd, type Workerd } from "../support/workerd.ts";

const LIMITED = new URL("../support/limited-worker.ts", import.meta.url);
const VARIABLES = { PROFILE: "geo", BENCH: "on", EVENT_RETENTION: "50", RETENTION_MS: "5000" };
const RETRY_FOR_MS = 300_000;
/** Each worker must complete a task at least this often. */
const COMPLETION_GAP_MS_MAX = 30_000;
/** The size to which each worker pads its completions. */
const COMPLETION_BYTES = [0, 600_000];
const FAILURES = /stopping this instance|SQLITE|memory pressure/;

export interface Sent {
  readonly method: "GET" | "POST" | "PUT";
  readonly path: string;
  readonly body?: string | Buffer<ArrayBuffer>;
  /** Send the body without a `Content-Length`. */
  readonly chunked?: boolean;
  /** The problem with which the request, or its first item, must be rejected. */
  readonly rejected?: string;
}

/** The fields that the trial reads. */
interface ResponseBody {
  readonly retryable?: boolean;
  readonly code?: string;
  readonly task_id?: string;
  readonly status?: string;
  readonly items?: readonly { readonly problem?: ResponseBody }[];
  readonly leases?: readonly { readonly lease_id: string; readonly public_inputs: readonly string[] }[];
}

/** Sends requests, and retries them as the clients do. */
export class Sender {
  readonly #url: string;
  readonly #signal: AbortSignal;
  /** How many attempts were retried, by cause. */
  readonly retried = new Map<string, number>();
  slowestMs = 0;

  constructor(url: string, signal: AbortSignal) {
    this.#url = url;
    this.#signal = signal;
  }

  async send(sent: Sent): Promise<ResponseBody> {
    const began = Date.now();
    const key = crypto.randomUUID();
    for (;;) {
      const body = await this.#attempt(sent, key);
      const problems = [body, ...(body.items ?? []).map((item) => item.problem)];
      const failure = problems.find((problem) => problem?.code !== undefined);
      this.slowestMs = Math.max(this.slowestMs, Date.now() - began);
      if (failure?.code === sent.rejected) return body;
      if (failure?.code === undefined) throw new Error(`${sent.method} ${sent.path} was accepted`);
      if (failure.retryable !== true || Date.now() - began > RETRY_FOR_MS)
        throw new Error(`${sent.method} ${sent.path} failed: ${JSON.stringify(failure).slice(0, 400)}`);
      this.retried.set(failure.code, (this.retried.get(failure.code) ?? 0) + 1);
      await sleep(1_000, undefined, { signal: this.#signal });
    }
  }

  post(path: string, body: object, bytesMin = 0): Promise<ResponseBody> {
    return this.send({ method: "POST", path, body: JSON.stringify(body).padEnd(bytesMin) });
  }

  async #attempt({ method, path, body, chunked }: Sent, key: string): Promise<ResponseBody> {
    try {
      const response = await fetch(`${this.#url}${path}`, {
        method,
        headers: { "idempotency-key": key },
        body: chunked ? new Response(body).body : (body ?? null),
        duplex: "half",
        signal: AbortSignal.any([this.#signal, AbortSignal.timeout(60_000)]),
      });
      return response.status === 204 ? {} : ((await response.json()) as ResponseBody);
    } catch (error) {
      this.#signal.throwIfAborted();
      // The runtime may close an idle connection just as we reuse it. `watch` notices a crash.
      return { code: `connection: ${Object(error).cause?.code ?? error}`, retryable: true };
    }
  }
}

/** Submits and completes tasks while `isBusy`. Returns the time that each one took. */
async function work(
  sender: Sender,
  vkHash: unknown,
  bytes: number,
  isBusy: () => boolean,
): Promise<number[]> {
  const worker = { worker_id: `worker-${bytes}`, boot_id: "boot" };
  const circuits = [{ name: "noop", vk_hash: vkHash }];
  await sender.post("/api/v1/workers", { ...worker, max_concurrent_tasks: 10, circuits });
  const gaps: number[] = [];
  let last = Date.now();
  while (isBusy()) {
    await sender.post("/api/v1/tasks/noop", { data: crypto.randomUUID() });
    const pull = { boot_id: worker.boot_id, max: 1 };
    const { leases = [] } = await sender.post(`/api/v1/workers/${worker.worker_id}/pull`, pull);
    for (const { lease_id, public_inputs } of leases) {
      const completion = { worker_id: worker.worker_id, proof: {}, public_inputs };
      await sender.post(`/api/v1/leases/${lease_id}/complete`, completion, bytes);
      gaps.push(Date.now() - last);
      last = Date.now();
    }
    if (Date.now() - last > COMPLETION_GAP_MS_MAX || gaps.some((gap) => gap > COMPLETION_GAP_MS_MAX))
      throw new Error(`${worker.worker_id} completed no task for ${COMPLETION_GAP_MS_MAX} ms`);
    await sleep(100);
  }
  return gaps;
}

/** Throws as soon as the runtime or a replica has failed. */
async function watch({ pid, logs }: Workerd, isBusy: () => boolean): Promise<void> {
  do {
    await sleep(500);
    const failed = logs.find((line) => FAILURES.test(line));
    if (failed !== undefined) throw new Error(`the cluster failed: ${failed.slice(0, 500)}`);
    // Signal 0 only checks that the process exists.
    process.kill(pid, 0);
  } while (isBusy());
}

/**
 * Runs `load` on a new cluster, which has an external circuit called `unproved` that no worker proves. Returns a
 * summary.
 */
export async function underLoad(load: (sender: Sender) => Promise<void>): Promise<string> {
  const bucket = await startMemoryBucket();
  const workerd = await startWorkerd({ ...VARIABLES, ...bucket.variables }, [], LIMITED, 128);
  const stop = new AbortController();
  try {
    await untilReady(workerd.url);
    const client = createClient({ url: workerd.url });
    const sender = new Sender(workerd.url, stop.signal);
    await sender.send({ method: "PUT", path: "/api/v1/circuits/unproved", body: '{"system":"external"}' });
    const { vk_hash } = await client.circuits.get("noop");
    const { current_term } = await client.status();
    const isolateId = async () => (await fetch(`${workerd.url}/isolate`)).text();
    const isolate = await isolateId();
    const began = Date.now();
    let isLoaded = true;
    const isBusy = (): boolean => isLoaded && !stop.signal.aborted;
    const [gaps] = await Promise.all([
      Promise.all(COMPLETION_BYTES.map((bytes) => work(sender, vk_hash, bytes, isBusy))),
      watch(workerd, isBusy),
      load(sender).then(() => {
        isLoaded = false;
      }),
    ]);
    if ((await isolateId()) !== isolate) throw new Error("workerd has replaced the isolate");
    const elections = (await client.status()).current_term - current_term;
    const summary = [
      `${Math.round((Date.now() - began) / 1_000)} s, the slowest request in ${sender.slowestMs} ms`,
      `workers completed ${gaps.map(({ length }) => length).join(" and ")} tasks, at most ${Math.max(...gaps.flat())} ms apart`,
      `${elections} elections`,
      `retried: ${JSON.stringify(Object.fromEntries(sender.retried))}`,
    ].join("; ");
    if (elections > 0 || gaps.some(({ length }) => length === 0)) throw new Error(summary);
    return summary;
  } catch (error) {
    const last = workerd.logs.filter((line) => !line.includes("503")).slice(-Number(process.env.LINES ?? 8));
    throw new Error(`${error instanceof Error ? error.message : error}\n${last.join("\n")}`, {
      cause: error,
    });
  } finally {
    stop.abort();
    await workerd.close();
    bucket.close();
  }
}

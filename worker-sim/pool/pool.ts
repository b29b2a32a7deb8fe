/**
 * A worker pool: registers, pulls leases, proves them in the prover's threads and delivers. Pulls, heartbeats and
 * deliveries live on the main thread, which never proves, so a busy pool still sends heartbeats.
 *
 * It holds up to `threads + prefetch` leases, and registers this number of slots. So a thread gets its next task at once, and
 * does not wait until the last proof is verified and committed. The disadvantage: a prefetched task waits for up to one proof,
 * although another pool may be idle.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { deferred } from "../../src/client/deferred.ts";
import { type Client, ClientError, type WorkHints } from "../../src/client/index.ts";
import type { Prover } from "../prover/index.ts";
import type { Delivery } from "./delivery.ts";
import { createJobRunner } from "./job-runner.ts";
import { Jobs } from "./jobs.ts";
import type { PoolLog } from "./log.ts";
import { Machine } from "./machine.ts";
import { PoolMetrics } from "./metrics.ts";
import { Progress } from "./progress.ts";
import { createSession, pause, superseded } from "./session.ts";
import type { Spool } from "./spool.ts";

const PREFETCH_DEFAULT = 1;
const PULL_WAIT_S = 20;
/** Pulls wait so long for the results of earlier pools, whose tasks would otherwise be proved again. */
const RECOVERY_MS = 60_000;
/** For the last requests: proofs that were finished in time, releases, removal. */
const CLOSING_MS = 5_000;

export interface PoolOptions {
  readonly client: Client;
  readonly prover: Prover;
  readonly worker_id: string;
  /** New for each process. */
  readonly boot_id: string;
  readonly threads: number;
  /** Number of leases that wait in the pool for a thread; 1 if absent. */
  readonly prefetch?: number;
  readonly labels: Readonly<Record<string, string>>;
  /** How long the pool waits for its proofs after `drain`; one lease period if absent. */
  readonly drain_ms?: number;
  readonly capabilities?: readonly string[];
  readonly spool?: Spool;
  /** Resolves when the results of earlier pools are delivered. */
  readonly recovered?: Promise<void>;
  readonly machine?: Machine;
  /** Bytes that one proof takes; unknown if absent. */
  readonly memoryOf?: (circuit: string) => number;
  readonly metrics?: PoolMetrics;
  readonly log: PoolLog;
}

export interface Pool {
  /** The socket on which the leader announces tasks and changes of the list of circuits. Undefined before the pool registers. */
  readonly hints: WorkHints | undefined;
  /** Leases held now, never more than `slots`. */
  readonly held: number;
  readonly slots: number;
  /** Works until drained. Rejects with `PoolRefused` when the coordinator refuses this pool. */
  run(): Promise<void>;
  /** Call it when the prover's circuits have changed. A pool without circuits registers when it gets the first one. */
  announce(): Promise<void>;
  /** Stops pulling, finishes and delivers the proofs under way, and gives the other tasks back. Then `run` resolves. */
  drain(): void;
  /** Ends at once, without a request to the coordinator. `run` rejects, unless it has ended. */
  stop(): void;
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}

export function createPool(options: PoolOptions): Pool {
  const { client, prover, worker_id, boot_id, log, capabilities = [], machine = new Machine() } = options;
  const threads = Math.min(options.threads, machine.max_proofs ?? Infinity);
  // A prefetched task would always be ahead of those of the machine's other workers.
  const jobs = new Jobs(threads + (machine.max_proofs ? 0 : (options.prefetch ?? PREFETCH_DEFAULT)));
  const drainAsked = deferred<void>();
  const hasCircuits = deferred<void>();
  if (prover.circuits.length > 0) hasCircuits.resolve();
  const broken = deferred<never>();
  broken.promise.catch(() => {});
  /** Ends everything. */
  const ended = new AbortController();
  let draining = false;
  let lease_ms: number | undefined;
  let hints: WorkHints | undefined;
  let begun = false;
  /** An older router has dropped the capabilities, while the socket had this number. A deployment closes the socket. */
  let dropped_at: number | undefined;
  /** Ends the pull under way; the next begins at once. */
  let pulling = new AbortController();

  const delivery: Delivery = { client, worker_id, boot_id, log, signal: ended.signal };
  const progress = new Progress();
  const runner = createJobRunner({
    delivery,
    jobs,
    prover,
    threads,
    spool: options.spool,
    machine,
    memoryOf: options.memoryOf ?? (() => 0),
    isEnding: () => draining,
    progress,
    metrics: options.metrics ?? new PoolMetrics(),
    onError: broken.reject,
  });
  const session = createSession({
    client,
    log,
    registration: {
      worker_id,
      boot_id,
      max_concurrent_tasks: jobs.slots,
      labels: { ...options.labels },
      capabilities: [...capabilities],
    },
    circuits: () => prover.circuits.map(({ name, vk_hash }) => ({ name, vk_hash })),
    signal: ended.signal,
    heldLeases: () =>
      jobs.all.map(({ lease: { lease_id, circuit }, proving_since, share }) => {
        const now = performance.now();
        const typical = proving_since === undefined ? undefined : progress.of(circuit, now - proving_since);
        const done = share ?? typical;
        return { lease_id, ...(done === undefined ? {} : { progress: done }) };
      }),
    onRegistered(registered) {
      lease_ms = registered.lease_ms;
      dropped_at = registered.capabilities ? undefined : hints?.connections || 1;
      runner.take(registered.leases);
    },
    onHeartbeat(answer) {
      runner.follow(answer);
      if (draining || answer.missing.every((lease_id) => jobs.knows(lease_id))) return;
      // The lease was granted, but the answer was lost. A pull for all free slots returns it again, and so does a registration.
      if (runner.wanted() === jobs.free) pulling.abort();
      else session.register().catch(broken.reject);
    },
    mayRegister: () => !draining || jobs.size > 0,
    // For a pool without leases, an open socket counts as a heartbeat.
    skipsHeartbeat: () => hints?.open === true && jobs.size === 0,
  });

  async function pullLoop(): Promise<void> {
    await Promise.race([options.recovered, sleep(RECOVERY_MS, undefined, { ref: false })]);
    let failures = 0;
    while (!draining) {
      if (dropped_at !== undefined && dropped_at < (hints?.connections ?? 0)) await session.register();
      // After an outage, a pull could get the very task that is being proved.
      if (!(await session.confirmLeases())) {
        await pause(failures++, ended.signal);
        continue;
      }
      if (draining) return;
      const max = runner.wanted();
      if (max === 0) {
        await jobs.changed();
        continue;
      }
      pulling = new AbortController();
      const { signal } = pulling;
      const listening = hints?.open === true;
      hints?.heard();
      try {
        const request = { boot_id, max, wait: listening ? 0 : PULL_WAIT_S };
        const leases = await client.workers.pull(worker_id, request, { signal, retry_for_ms: 0 });
        failures = 0;
        if (runner.take(leases) === 0 && leases.length > 0) await pause(1, signal);
        // The leader announces new tasks.
        if (leases.length === 0 && listening) await Promise.race([hints?.news(), aborted(signal)]);
      } catch (error) {
        if (signal.aborted) continue;
        if (!(error instanceof ClientError)) throw error;
        if (error.code === "boot-superseded") throw superseded(worker_id);
        if (error.code === "worker-unknown") await session.register();
        else {
          log("pull failed", { code: error.code, error: error.message }, "warn");
          await pause(failures++, signal, error);
        }
      }
    }
  }

  /** Proofs under way are finished if they end within the time; all other tasks are given back, which does not count as an attempt. */
  async function drainPool(drain_ms: number): Promise<void> {
    log("draining", { held: jobs.size, drain_ms });
    const deadline = sleep(drain_ms, undefined, { signal: ended.signal }).catch(() => {});
    // The drain request comes first: a lease that is granted after the pull was aborted would be lost.
    const drained = client.workers.drain(worker_id, { retry_for_ms: CLOSING_MS, signal: ended.signal });
    await Promise.race([drained.catch(() => {}), deadline]);
    pulling.abort();
    runner.close();
    await Promise.race([runner.finished(), deadline]);
    runner.abandon();
    await Promise.race([runner.finished(), sleep(CLOSING_MS, undefined, { signal: ended.signal })]);
    if (jobs.size > 0) log("left without an answer", { held: jobs.size }, "warn");
    const signal = AbortSignal.timeout(CLOSING_MS);
    await client.workers.remove(worker_id, { retry_for_ms: 0, signal }).catch((error: unknown) => {
      log("not removed", { error: String(error) }, "warn");
    });
  }

  async function work(): Promise<void> {
    await Promise.race([hasCircuits.promise, drainAsked.promise]);
    if (draining) return;
    begun = true;
    await Promise.race([session.register(), drainAsked.promise]);
    if (lease_ms === undefined) return;
    hints = client.workers.hints(worker_id, boot_id, ended.signal);
    for (const loop of [pullLoop(), session.sendHeartbeats()]) loop.catch(broken.reject);
    await drainAsked.promise;
    await drainPool(options.drain_ms ?? lease_ms);
  }

  return {
    get hints() {
      return hints;
    },
    get held() {
      return jobs.size;
    },
    slots: jobs.slots,
    async announce() {
      if (draining) return;
      hasCircuits.resolve();
      // Before the first registration `work` makes it.
      if (begun) await session.announce();
    },
    drain() {
      draining = true;
      drainAsked.resolve();
      jobs.wake();
    },
    stop() {
      broken.reject(new Error("the pool was stopped"));
    },
    async run() {
      try {
        await Promise.race([work(), broken.promise]);
      } finally {
        draining = true;
        ended.abort();
        pulling.abort();
        jobs.wake();
        for (const { abort } of jobs.all) abort.abort();
      }
    },
  };
}

/**
 * A worker pool: registers, pulls leases, proves them in the prover's threads and delivers. Pulls, heartbeats and
 * deliveries live on the main thread, which never proves, so a busy pool still sends heartbeats.
 *
 * It registers `threads + prefetch` places for leases. So a slot gets its next task at once, with its files, and does not wait
 * until the last proof is verified and committed. Heartbeats tell the cluster which leases only wait, so that it can give their
 * tasks to idle workers.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { deferred } from "../../src/client/deferred.ts";
import { isRefusal } from "../../src/client/errors.ts";
import { type Client, ClientError, type WorkHints } from "../../src/client/index.ts";
import type { Prover } from "../prover/prover.ts";
import type { Unsealing } from "../sealed/unsealing.ts";
import { CircuitPauses } from "./circuit-pauses.ts";
import { LEASES_MAX } from "./decisions.ts";
import type { Delivery } from "./delivery.ts";
import { createJobRunner } from "./job-runner.ts";
import { type Job, Jobs } from "./jobs.ts";
import type { PoolLog } from "./log.ts";
import { type Demand, Machine, NO_DEMAND } from "./machine.ts";
import { PoolMetrics } from "./metrics.ts";
import { type WorkerProblem, watchProblems } from "./problems.ts";
import { createSession, pause, superseded } from "./session.ts";
import type { Spool } from "./spool.ts";

const PREFETCH_DEFAULT = 1;
const PULL_WAIT_S = 20;
/** The first pull waits so long for the results of earlier pools, so that their tasks usually need no further lease. */
const RECOVERY_MS = 2_000;
/** A drain allows this time for its last requests: the proofs that were finished in time, the releases and the worker's removal. */
const CLOSING_MS = 5_000;
/** The answer to a heartbeat can overtake the one that brings a lease. */
const GRANT_UNDER_WAY_MS = 250;

export interface PoolOptions {
  readonly client: Client;
  readonly prover: Prover;
  readonly worker_id: string;
  /** Each process has a new boot id. */
  readonly boot_id: string;
  readonly threads: number;
  /** Number of leases that wait in the pool for a thread; 1 if absent. */
  readonly prefetch?: number;
  /** Whether more leases wait while proofs are short, or hardly longer than their downloads. */
  readonly prefetch_adapts?: boolean;
  /** Set this for proofs that can take hours: then no lease waits unless the cluster can take it away again. */
  readonly prefetch_needs_phases?: boolean;
  /**
   * Says why this machine cannot prove now. It is called before circuits are announced, after a machine's fault, and until it finds
   * nothing.
   */
  readonly findProblems?: () => Promise<readonly WorkerProblem[]>;
  readonly labels: Readonly<Record<string, string>>;
  /** How long the pool waits for its proofs after `drain`; one lease period if absent. */
  readonly drain_ms?: number;
  readonly capabilities?: readonly string[];
  /** Without it, the pool gets no sealed tasks. */
  readonly unsealing?: Unsealing;
  readonly spool?: Spool;
  /** Resolves when the results of earlier pools are delivered. */
  readonly recovered?: Promise<void>;
  readonly machine?: Machine;
  /** The memory that one proof takes; unknown if absent. */
  readonly memoryOf?: (circuit: string) => Demand;
  readonly metrics?: PoolMetrics;
  readonly log: PoolLog;
}

export interface Pool {
  /** The socket on which the leader announces tasks and changes of the list of circuits. Undefined before the pool registers. */
  readonly hints: WorkHints | undefined;
  /** Whether the cluster has accepted a circuit in the last registration. */
  readonly ready: boolean;
  /** Whether the cluster has answered a request for tasks. */
  readonly pulled: boolean;
  /** Leases held now. Only results that wait in the spool can make them more than `slots`. */
  readonly held: number;
  readonly slots: number;
  /** Works until drained. Rejects with `PoolRefused` when the coordinator refuses this pool. */
  run(): Promise<void>;
  /** Call it when the prover's circuits have changed. A pool without circuits registers when it gets the first one. */
  announce(): Promise<void>;
  /** Tells the cluster why a circuit is not announced. The end of a problem is reported with the next `announce`. */
  setProblem(circuit: string, reason: string | undefined): Promise<void>;
  /** Resolves when no proof of this circuit runs or waits. */
  doneWith(circuit: string): Promise<void>;
  /** Stops pulling, finishes and delivers the proofs under way, and gives the other tasks back. Then `run` resolves. */
  drain(): void;
  /** Ends at once, without a request to the coordinator. `run` rejects, unless it has ended. */
  stop(): void;
}

async function newsOrAbort(hints: WorkHints | undefined, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const aborted = deferred<void>();
  const abort = () => aborted.resolve();
  signal.addEventListener("abort", abort);
  await Promise.race([hints?.news(), aborted.promise]);
  signal.removeEventListener("abort", abort);
}

export function createPool(options: PoolOptions): Pool {
  const { client, prover, worker_id, boot_id, log, capabilities = [], machine = new Machine() } = options;
  const { unsealing = { identities: new Map(), logs_errors: false, isExternal: () => false } } = options;
  const threads = () => Math.min(options.threads - (prover.resting ?? 0), machine.max_proofs ?? Infinity);
  /** Whether the cluster knows the phases of leases. */
  let phases = false;
  const jobs = new Jobs(threads() + prefetch());
  const drainAsked = deferred<void>();
  /** Resolves when there is a circuit to announce, or a reason why there is none. */
  const hasNews = deferred<void>();
  if (prover.circuits.length > 0) hasNews.resolve();
  const broken = deferred<never>();
  broken.promise.catch(() => {});
  /** Ends all requests and loops of the pool. */
  const ended = new AbortController();
  let draining = false;
  let lease_ms: number | undefined;
  let hints: WorkHints | undefined;
  let begun = false;
  let pulled = false;
  let ready = false;
  /** An answer that could carry a lease was lost. The next heartbeat's answer names such leases. */
  let may_miss_lease = false;
  /**
   * The number of the socket's connection during which the cluster was of an older release. A deployment closes the socket, and then
   * the pool registers again.
   */
  let outdated_at: number | undefined;
  /** Ends the pull under way. */
  const pulling = new AbortController();

  const delivery: Delivery = { client, worker_id, boot_id, log, signal: ended.signal };
  const pauses = new CircuitPauses();
  const runner = createJobRunner({
    delivery,
    jobs,
    prover,
    unsealing,
    threads,
    prefetch,
    spool: options.spool,
    machine,
    memoryOf: options.memoryOf ?? (() => NO_DEMAND),
    isEnding: () => draining,
    knowsPhases: () => phases,
    report() {
      if (phases) session.report().catch(broken.reject);
    },
    pauses,
    onResize: resize,
    onLostAnswer() {
      may_miss_lease = true;
    },
    async onMachineFault() {
      if (await problems.check()) await announce();
    },
    metrics: options.metrics ?? new PoolMetrics(),
    onError: broken.reject,
  });
  const problems = watchProblems({
    find: async () => [...((await options.findProblems?.()) ?? []), ...pauses.problemsOf(prover.circuits)],
    onChange: () => void announce().catch(broken.reject),
    log,
    signal: ended.signal,
  });
  const session = createSession({
    client,
    log,
    registration: {
      worker_id,
      boot_id,
      labels: { ...options.labels },
      capabilities: [...capabilities, "phases"],
      ...(unsealing.identities.size > 0 && { recipients: [...unsealing.identities.keys()] }),
      ...(capabilities.includes("files") && { reads_parents: true }),
    },
    offer: () => ({
      ...problems.applyTo(prover.circuits.map(({ name, vk_hash }) => ({ name, vk_hash }))),
      max_concurrent_tasks: places(),
      prefetch: places() - threads(),
    }),
    signal: ended.signal,
    holdsLeases: () => jobs.size > 0,
    listing: runner.listing,
    onRegistered(registered, offer) {
      lease_ms = registered.lease_ms;
      ready = registered.circuits.length > 0;
      phases = registered.features?.includes("phases") === true;
      outdated_at = phases ? undefined : hints?.connections || 1;
      jobs.places = offer.max_concurrent_tasks;
      jobs.wake();
      runner.take(registered.leases);
      resize();
    },
    onHeartbeat(answer, listing) {
      runner.follow(answer, listing);
      may_miss_lease = false;
      const isKnown = () => answer.missing.every((lease_id) => jobs.knows(lease_id));
      if (isKnown()) return;
      setTimeout(() => {
        // The lease was granted, but the answer was lost. A registration returns it again.
        if (!draining && !isKnown()) session.register().catch(broken.reject);
      }, GRANT_UNDER_WAY_MS).unref();
    },
    mayRegister: () => !draining || jobs.size > 0,
    // For a pool without leases, an open socket counts as a heartbeat.
    skipsHeartbeat: () => hints?.open === true && jobs.size === 0 && !may_miss_lease,
  });

  function prefetch(): number {
    // Without phases, a task's time limit would run while it waits, also for the proofs of the machine's other workers.
    const needs_phases = options.prefetch_needs_phases === true || machine.max_proofs !== undefined;
    if (needs_phases && !phases) return 0;
    return (options.prefetch ?? PREFETCH_DEFAULT) * (phases && options.prefetch_adapts ? runner.depth : 1);
  }

  /** A download that waits for its server gets a place of its own, so that it keeps no other task from a slot. */
  function places(): number {
    return Math.min(threads() + prefetch() + (phases ? runner.stalled : 0), Math.max(LEASES_MAX, threads()));
  }

  function resize(): void {
    if (places() !== jobs.places) announce().catch(broken.reject);
  }

  async function announce(): Promise<void> {
    if (draining) return;
    hasNews.resolve();
    // `work` makes the first registration itself.
    if (begun) await session.announce();
  }

  async function pullLoop(): Promise<void> {
    await Promise.race([options.recovered, sleep(RECOVERY_MS, undefined, { ref: false })]);
    let failures = 0;
    while (!draining) {
      if (outdated_at !== undefined && outdated_at < (hints?.connections ?? 0)) await session.register();
      // After an outage, a pull could get the very task that is being proved.
      if (!(await session.confirmLeases())) {
        await pause(failures++, ended.signal);
        continue;
      }
      if (draining) return;
      const wanted = runner.wanted();
      // A pool registers again once it knows that the cluster has phases. Its first pull can then fill all places with one log entry.
      if (wanted.max === 0 || (!pulled && places() !== jobs.places)) {
        await jobs.changed();
        continue;
      }
      const { signal } = pulling;
      const listening = hints?.open === true;
      hints?.heard();
      try {
        // The pool's idle time begins with the first answer.
        const request = { boot_id, ...wanted, wait: listening || !pulled ? 0 : PULL_WAIT_S };
        const leases = await client.workers.pull(worker_id, request, { signal, retry_for_ms: 0 });
        failures = 0;
        pulled = true;
        if (runner.take(leases) === 0 && leases.length > 0) await pause(1, signal);
        // The leader announces new tasks.
        if (leases.length === 0 && listening) await newsOrAbort(hints, signal);
      } catch (error) {
        if (signal.aborted) continue;
        if (!(error instanceof ClientError)) throw error;
        if (error.code === "boot-superseded") throw superseded(worker_id);
        if (error.code === "worker-unknown") await session.register();
        else {
          // An open socket would keep a worker with a revoked token active, and failed tasks would wait for it.
          if (isRefusal(error)) hints?.reconnect();
          else may_miss_lease = true;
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
    // An idle pool begins no proof with a lease that is already on its way.
    if (jobs.size === 0) runner.close();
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
    await Promise.race([hasNews.promise, drainAsked.promise]);
    if (options.findProblems !== undefined) await problems.check();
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
    get ready() {
      return ready;
    },
    get pulled() {
      return pulled;
    },
    get held() {
      return jobs.size;
    },
    get slots() {
      return jobs.places;
    },
    async announce() {
      await problems.check();
      await announce();
    },
    async setProblem(circuit, reason) {
      if (problems.set(circuit, reason) && reason !== undefined) await announce();
    },
    async doneWith(circuit) {
      const proves = ({ lease, state }: Job) => lease.circuit === circuit && state !== "delivering";
      while (jobs.all.some(proves)) await jobs.changed();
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
        for (const { abort } of jobs.all) abort.abort();
        jobs.wake();
      }
    },
  };
}

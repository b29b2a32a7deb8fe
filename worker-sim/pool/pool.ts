/**
 * Runs one worker: it registers, pulls leases, has the prover prove them, and delivers the results. Pulls, heartbeats and deliveries run on
 * the main thread, which never proves, so a busy pool still sends heartbeats.
 *
 * The worker registers more places for leases than it has slots for proofs, and uses the extra places to prefetch. A free slot then gets its
 * next task at once, with its files downloaded, and does not wait until the last proof is verified and committed. Heartbeats tell the cluster
 * which leases are only prefetched, so that the cluster can move their tasks to idle workers.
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
/** The first pull waits up to this long until the results in the spool are delivered. Otherwise the pool could lease those tasks again. */
const RECOVERY_MS = 2_000;
/** A drain allows this time for its last requests: the proofs that were finished in time, the releases and the worker's removal. */
const CLOSING_MS = 5_000;
/** A heartbeat's answer can name a lease whose grant is still on its way. The pool waits this long before it takes the grant as lost. */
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
  /** Whether the pool prefetches more tasks while proofs are short, or hardly longer than their downloads. */
  readonly prefetch_adapts?: boolean;
  /** Set this for proofs that can take hours. The pool then prefetches only if the cluster is new enough to move a prefetched task elsewhere. */
  readonly prefetch_needs_phases?: boolean;
  /**
   * Returns the reasons why this machine cannot prove now. The pool calls it before it announces circuits and after a machine fault, and
   * then repeats the call until it returns no reason.
   */
  readonly findProblems?: () => Promise<readonly WorkerProblem[]>;
  readonly labels: Readonly<Record<string, string>>;
  /** How long the pool waits for its proofs after `drain`; one lease period if absent. */
  readonly drain_ms?: number;
  readonly capabilities?: readonly string[];
  /** The keys that open sealed tasks. Without them, the pool gets no sealed tasks. */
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
  /** The number of leases that the pool holds. It exceeds `slots` only while finished results wait in the spool. */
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
   * Set while the cluster is of a release without phases, to the number of times that the socket had opened then. An upgrade closes the
   * socket, so the pool registers again when that number has risen.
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
    // A cluster without phases starts a task's time limit at the grant. A prefetched task could then time out before its proof begins.
    const needs_phases = options.prefetch_needs_phases === true || machine.max_proofs !== undefined;
    if (needs_phases && !phases) return 0;
    return (options.prefetch ?? PREFETCH_DEFAULT) * (phases && options.prefetch_adapts ? runner.depth : 1);
  }

  /** Returns the number of leases that the pool may hold. Each download whose server is down adds one, so that it blocks no other task. */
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
      // After an outage, the pool first resumes its leases. Otherwise a pull could return a task that the pool is already proving.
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
        // The first pull does not wait, because the timer for `IDLE_EXIT_MS` starts only after its answer.
        const request = { boot_id, ...wanted, wait: listening || !pulled ? 0 : PULL_WAIT_S };
        const leases = await client.workers.pull(worker_id, request, { signal, retry_for_ms: 0 });
        failures = 0;
        pulled = true;
        if (runner.take(leases) === 0 && leases.length > 0) await pause(1, signal);
        // With an open socket there is no need to poll, because the leader sends a hint when it has a task.
        if (leases.length === 0 && listening) await newsOrAbort(hints, signal);
      } catch (error) {
        if (signal.aborted) continue;
        if (!(error instanceof ClientError)) throw error;
        if (error.code === "boot-superseded") throw superseded(worker_id);
        if (error.code === "worker-unknown") await session.register();
        else {
          // The token may be revoked. Its open socket would keep the worker online, and tasks that failed elsewhere would wait for it.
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

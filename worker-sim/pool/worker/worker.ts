/**
 * Runs one worker: it registers, pulls leases, has the prover prove them, and delivers the results. Pulls, heartbeats and deliveries run on the
 * main thread, which never proves, so a busy pool still sends heartbeats.
 *
 * The worker registers to hold more leases than it has slots for proofs, and uses the extra leases to prefetch. A free slot then gets its next
 * task at once, with its files downloaded, and does not wait until the last proof is verified and committed. Heartbeats tell the cluster which
 * leases are only prefetched, so that the cluster can move their tasks to idle workers.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { deferred } from "../../../src/client/deferred.ts";
import { isRefusal } from "../../../src/client/errors.ts";
import { type Client, ClientError, type WorkHints } from "../../../src/client/index.ts";
import type { Prover } from "../../contract/prover.ts";
import type { Unsealing } from "../../sealed/unsealing.ts";
import { CircuitPauses } from "../jobs/circuit-pauses.ts";
import { LEASES_MAX } from "../decisions.ts";
import type { Delivery } from "../delivery/delivery.ts";
import { createJobRunner } from "../jobs/job-runner.ts";
import { type Job, Jobs } from "../jobs/jobs.ts";
import type { PoolLog } from "../../log.ts";
import { type Demand, Machine, NO_DEMAND } from "../../machine/admission-control.ts";
import { PoolMetrics } from "../metrics.ts";
import { type WorkerProblem, watchProblems } from "../../machine/problems.ts";
import { createSession, pause } from "./session.ts";
import type { Spool } from "../delivery/spool.ts";

const PREFETCH_DEFAULT = 1;
const PULL_WAIT_S = 20;
/**
 * The first pull waits up to this long for the delivery of results that an earlier run has left on disk. Otherwise the pool could lease those
 * tasks again.
 */
const RECOVERY_MS = 2_000;
/** A graceful shutdown allows this long for each of its last steps: delivering finished proofs and releasing leases, and removing the worker. */
const CLOSING_MS = 5_000;
/**
 * A heartbeat's answer can name a lease that the pool has not received yet. The pool waits this long before it assumes that the answer with
 * that lease was lost.
 */
const GRANT_UNDER_WAY_MS = 250;

export interface PoolWorkerOptions {
  readonly client: Client;
  readonly prover: Prover;
  readonly worker_id: string;
  /** A random id of this run of the process. It lets the cluster tell a restarted worker from its predecessor with the same worker id. */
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
  /** The private keys that decrypt sealed (end-to-end encrypted) tasks. Without them, the pool gets no sealed tasks. */
  readonly unsealing?: Unsealing;
  readonly spool?: Spool;
  /** Resolves when the results that earlier runs have left on disk are delivered. */
  readonly recovered?: Promise<void>;
  readonly machine?: Machine;
  /** The memory that one proof takes; unknown if absent. */
  readonly memoryOf?: (circuit: string) => Demand;
  readonly metrics?: PoolMetrics;
  readonly log: PoolLog;
}

export interface PoolWorker {
  /** The socket on which the leader announces tasks and changes of the list of circuits. Undefined before the pool registers. */
  readonly hints: WorkHints | undefined;
  /** Whether the cluster has accepted at least one of the pool's circuits in the last registration. */
  readonly ready: boolean;
  /** Whether the cluster has answered a request for tasks. */
  readonly pulled: boolean;
  /** The number of leases that the pool holds. It can exceed `slots` while finished results wait on disk for their delivery. */
  readonly held: number;
  readonly slots: number;
  /** Works until drained. Rejects with `PoolRefused` when the coordinator refuses this pool. */
  run(): Promise<void>;
  /** Registers the worker with its current circuits. Call it when they have changed, or when a pool without circuits gets its first one. */
  announce(): Promise<void>;
  /** Tells the cluster why the pool cannot prove a circuit. An undefined `reason` clears the problem, which the next `announce` reports. */
  setProblem(circuit: string, reason: string | undefined): Promise<void>;
  /** Resolves when no proof of this circuit runs or waits. */
  doneWith(circuit: string): Promise<void>;
  /** Stops offering a circuit, and waits for its proofs. Then it calls `remove`, which must take the circuit from the prover. */
  withdraw(circuit: string, remove: () => void): Promise<void>;
  /** When the pool last held a lease of this circuit, by `Date.now()`. */
  usedAt(circuit: string): number | undefined;
  /** Stops pulling, delivers the running proofs that finish within `drain_ms`, and gives all other tasks back. Then `run` resolves. */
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

export function createPoolWorker(options: PoolWorkerOptions): PoolWorker {
  const { client, prover, worker_id, boot_id, log, capabilities = [], machine = new Machine() } = options;
  const { unsealing = { identities: new Map(), logs_errors: false, isExternal: () => false } } = options;
  const threads = () => Math.min(options.threads - (prover.resting ?? 0), machine.max_proofs ?? Infinity);
  /** Whether the cluster is new enough to track what each lease is doing: downloading, waiting, proving or delivering. */
  let phases = false;
  const jobs = new Jobs(threads() + prefetch());
  const drainAsked = deferred<void>();
  /** Resolves when the pool has something to register with: a circuit that it can prove, or the reason why it cannot prove one. */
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
  /** Set when the answer to a pull or a completion was lost, since it may have granted a lease. The next heartbeat's answer names such leases. */
  let may_miss_lease = false;
  /**
   * Set while the cluster runs a release that is too old to track prefetched leases. It holds the number of times that the WebSocket to the
   * leader had connected by then. An upgrade of the cluster closes that socket, so the pool registers again after each reconnection.
   */
  let outdated_at: number | undefined;
  /**
   * How often the WebSocket had connected at the last answered heartbeat. A restore closes that socket, and only a heartbeat's answer names
   * the cluster's founding, so even an idle pool sends one after each reconnection.
   */
  let heard_at = 0;
  const hasReconnected = () => heard_at < (hints?.connections ?? 0);
  /** Ends the pull under way. */
  const pulling = new AbortController();

  const delivery: Delivery = { client, worker_id, boot_id, log, signal: ended.signal };
  const pauses = new CircuitPauses();
  const offered = () => prover.circuits.filter(({ name }) => !pauses.withdrawn.has(name));
  const used_at = new Map<string, number>();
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
      ...problems.applyTo(offered().map(({ name, vk_hash }) => ({ name, vk_hash }))),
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
      heard_at = hints?.connections || 1;
      const isKnown = () => answer.missing.every((lease_id) => jobs.knows(lease_id));
      if (isKnown()) return;
      setTimeout(() => {
        // The lease was granted, but the answer was lost. A registration returns it again.
        if (!draining && !isKnown()) session.register().catch(broken.reject);
      }, GRANT_UNDER_WAY_MS).unref();
    },
    mayRegister: () => !draining || jobs.size > 0,
    // A pool without leases skips its heartbeats while its WebSocket to the leader is open, because the socket shows that it is alive.
    skipsHeartbeat: () => hints?.open === true && jobs.size === 0 && !may_miss_lease && !hasReconnected(),
  });

  function prefetch(): number {
    // An older cluster (`phases` is false) starts a task's time limit when it grants the lease, not when the proof begins. A prefetched task
    // could then time out while it waits.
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
    // Before the pool has `begun`, the function `work` is still going to make the first registration.
    if (begun) await session.announce();
  }

  async function doneWith(circuit: string): Promise<void> {
    const proves = ({ lease, state }: Job) => lease.circuit === circuit && state !== "delivering";
    while (jobs.all.some(proves)) await jobs.changed();
  }

  async function noteUse(): Promise<void> {
    while (!draining) {
      const circuits = new Set(jobs.all.map(({ lease }) => lease.circuit));
      await jobs.changed();
      for (const circuit of circuits) used_at.set(circuit, Date.now());
    }
  }

  async function pullLoop(): Promise<void> {
    await Promise.race([options.recovered, sleep(RECOVERY_MS, undefined, { ref: false })]);
    let failures = 0;
    while (!draining) {
      if (outdated_at !== undefined && outdated_at < (hints?.connections ?? 0)) await session.register();
      if (hasReconnected()) session.report().catch(broken.reject);
      // After an outage, the pool first resumes its leases. Otherwise a pull could return a task that the pool is already proving.
      if (!(await session.confirmLeases())) {
        await pause(failures++, ended.signal);
        continue;
      }
      if (draining) return;
      const wanted = runner.wanted();
      // The pool waits if it wants no tasks. Before its first pull, it also waits for a pending change of its registered lease limit, so that
      // one pull, and thus one Raft log entry, can fetch all its tasks.
      if (wanted.max === 0 || (!pulled && places() !== jobs.places)) {
        await jobs.changed();
        continue;
      }
      const { signal } = pulling;
      const listening = hints?.open === true;
      hints?.heard();
      try {
        // The first pull is not a long poll, because the timer for `IDLE_EXIT_MS` starts only after its answer.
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
        if (error.code === "worker-unknown") await session.register();
        else if (error.code === "boot-superseded") {
          // A heartbeat finds out whether the other process is a successor, or only a record from a backup.
          await session.report();
          await pause(failures++, signal);
        } else {
          // The token may have been revoked, so the WebSocket must authenticate again. An open socket would keep this worker listed as online,
          // and tasks that have failed on other workers would wait for it.
          if (isRefusal(error) || error.code === "unauthorized") hints?.reconnect();
          else may_miss_lease = true;
          log("pull failed", { code: error.code, error: error.message }, "warn");
          await pause(failures++, signal, error);
        }
      }
    }
  }

  /** Shuts the pool down gracefully. Running proofs get `drain_ms` to finish. All other tasks are released, which does not count as an attempt. */
  async function drainPool(drain_ms: number): Promise<void> {
    log("draining", { held: jobs.size, drain_ms });
    const deadline = sleep(drain_ms, undefined, { signal: ended.signal }).catch(() => {});
    // An idle pool stops taking leases at once, so that it starts no proof for a lease that is still in transit.
    if (jobs.size === 0) runner.close();
    // The cluster is told to grant no more leases before the open pull is aborted. Otherwise it could grant a lease that the pool never
    // receives.
    const drained = client.workers.drain(worker_id, { retry_for_ms: CLOSING_MS, signal: ended.signal });
    await Promise.race([drained.catch(() => {}), deadline]);
    pulling.abort();
    runner.close();
    await Promise.race([runner.finished(), deadline]);
    runner.abandon();
    await Promise.race([runner.finished(), sleep(CLOSING_MS, undefined, { signal: ended.signal })]);
    if (jobs.size > 0) log("disconnected without the cluster's acknowledgment", { held: jobs.size }, "warn");
    const signal = AbortSignal.timeout(CLOSING_MS);
    await client.workers.remove(worker_id, { retry_for_ms: 0, signal }).catch((error: unknown) => {
      log("couldn't deregister the worker", { error: String(error) }, "warn");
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
    for (const loop of [pullLoop(), session.sendHeartbeats(), noteUse()]) loop.catch(broken.reject);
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
    doneWith,
    async withdraw(circuit, remove) {
      pauses.withdrawn.add(circuit);
      await announce().catch(broken.reject);
      await doneWith(circuit);
      remove();
      pauses.withdrawn.delete(circuit);
    },
    usedAt: (circuit) =>
      jobs.all.some(({ lease }) => lease.circuit === circuit) ? Date.now() : used_at.get(circuit),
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

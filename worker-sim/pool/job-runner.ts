/**
 * Runs each lease of a pool as a job: it downloads the task's files, proves, and delivers the result. Only the proof takes one of the pool's
 * slots, so the transfers of some tasks overlap the proofs of others. jobs.ts has the states of a job.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { HeartbeatAnswer, LeaseOffer, PullRequest } from "../../src/api/workers.ts";
import { otherProgramIn } from "../../src/proofs/systems/sp1-compressed/other-program.ts";
import type { Workspace, Workspaces } from "../artifacts/workspaces.ts";
import { withParentFiles } from "../prover/parent-results.ts";
import type { Proved, Prover } from "../prover/prover.ts";
import { ProverError } from "../prover/prover-error.ts";
import type { Turn } from "../prover/turn.ts";
import { sealedMessage } from "../sealed/failures.ts";
import { type Unsealing, unsealingProver } from "../sealed/unsealing.ts";
import type { CircuitPauses } from "./circuit-pauses.ts";
import { afterDirective, INTERRUPTED, leasesToPull, prefetchDepth, startsUnasked } from "./decisions.ts";
import { type Delivery, deliverFailure, deliverProof, giveBack, keep } from "./delivery.ts";
import { failureMessage } from "./failure-message.ts";
import type { Job, Jobs } from "./jobs.ts";
import { type Demand, type Machine, NO_DEMAND, type Reservation } from "./machine.ts";
import type { PoolMetrics } from "./metrics.ts";
import { type Listing, reportPhases } from "./phases.ts";
import { Progress } from "./progress.ts";
import type { Finished, Redelivery, Spool } from "./spool.ts";

/**
 * A stop signal for a whole service can kill the prover before the pool gets it. The pool waits this long for its own signal before it reports
 * the prover's death as a failure.
 */
const SIGNAL_MS = 1_000;
/**
 * With an older cluster, a task is released if the limit `MAX_PROOFS` delays its proof for longer than this. Such a cluster cannot tell waiting
 * tasks from running ones, so it would not move the task to an idle machine, and already counts the task's time limit.
 */
const AT_CAPACITY_MS = 2_000;
/** At most this many downloads wait for a server that is down. Further ones fail at once, and the cluster retries their tasks later. */
const STALLED_MAX = 16;

export interface JobRunner {
  /**
   * Starts a job for each lease that the pool has not seen before, or releases the lease if the pool cannot take it. Returns the number of
   * unseen leases.
   */
  take(leases: readonly LeaseOffer[]): number;
  /** Returns the held leases with their status and progress, as a heartbeat lists them. */
  listing(): Listing;
  /** Applies the cluster's answer to a heartbeat, for example by stopping cancelled proofs. `listing` is what that heartbeat has sent. */
  follow(answer: HeartbeatAnswer, listing: Listing): void;
  /** Returns how many leases to ask for. `ending` is the number of held leases that the same request ends. */
  wanted(ending?: number): Pick<PullRequest, "change_ms"> & { readonly max: number };
  /** The number of leases whose download is stalled because the file's server is failing. */
  readonly stalled: number;
  /** How many tasks each slot should prefetch. */
  readonly depth: number;
  /** Takes no new leases from now on, and gives back those that wait. */
  close(): void;
  /** Stops the proofs under way, and gives their leases back. */
  abandon(): void;
  /** Resolves when all proofs and requests under way have ended. */
  finished(): Promise<void>;
}

export interface JobRunnerOptions {
  readonly delivery: Delivery;
  readonly jobs: Jobs;
  readonly prover: Prover;
  readonly unsealing: Unsealing;
  /** The number of proofs that may run now. */
  readonly threads: () => number;
  /** How many leases may wait for a slot. */
  readonly prefetch: () => number;
  readonly spool: Spool | undefined;
  readonly machine: Machine;
  readonly pauses: CircuitPauses;
  readonly memoryOf: (circuit: string) => Demand;
  /** Whether the pool is shutting down. */
  readonly isEnding: () => boolean;
  readonly knowsPhases: () => boolean;
  /** Sends a heartbeat now, if the cluster is new enough to track what each lease is doing (downloading, waiting, proving or delivering). */
  readonly report: () => void;
  /** Called when the number of stalled downloads or of tasks to prefetch may have changed. Both affect how many leases the pool may hold. */
  readonly onResize: () => void;
  /** Called when the cluster reports a completion as a duplicate. The answer to the first one was lost, and may have contained a new lease. */
  readonly onLostAnswer: () => void;
  /**
   * Checks the machine after a fault, and withdraws the circuits that it cannot prove. It is awaited before the failure is reported, so that a
   * broken machine gets no further task.
   */
  readonly onMachineFault: () => Promise<void>;
  readonly metrics: PoolMetrics;
  /** Called with an unexpected error, after which the pool must end. */
  readonly onError: (error: unknown) => void;
}

export function createJobRunner(options: JobRunnerOptions): JobRunner {
  const {
    delivery,
    jobs,
    prover,
    threads,
    spool,
    machine,
    memoryOf,
    isEnding,
    knowsPhases,
    report,
    metrics,
  } = options;
  const { log, worker_id, boot_id } = delivery;
  const proving = unsealingProver(prover, options.unsealing);
  const work = new Set<Promise<void>>();
  /** The jobs that have a slot, until their provers have ended. */
  const in_slot = new Set<Job>();
  /** The results of the jobs that are being delivered. */
  const results = new WeakMap<Job, Finished>();
  /** The working directory of each job, and the manager of all such directories. A job keeps its directory until its result is delivered. */
  const disks = new WeakMap<Job, { readonly own: Workspace; readonly all: Workspaces }>();
  const progress = new Progress();
  let depth = 1;
  let last_proof_ms = Infinity;
  let closed = false;
  /** Counts the tasks that were released because `MAX_PROOFS` proofs were running. The pool pulls no tasks until a proof could start again. */
  let released_at_capacity = 0;
  machine.on("change", () => jobs.wake());

  const room = () =>
    Math.min(machine.room(NO_DEMAND), ...prover.circuits.map(({ name }) => machine.room(memoryOf(name))));
  const isUnstarted = ({ state }: Job) => state === "fetching" || state === "waiting";
  const isBeforeProof = (job: Job) => isUnstarted(job) || job.state === "starting";
  const hasEnded = ({ state }: Job) => state === "delivering" || state === "reporting";
  const stalled = () => jobs.all.filter((job) => job.stalled === "server").length;

  function wanted(ending = 0): ReturnType<JobRunner["wanted"]> {
    if (closed || released_at_capacity > 0) return { max: 0 };
    const coming = jobs.all.filter((job) => !hasEnded(job) && job.stalled !== "server");
    const change_ms = prover.changeCosts ? prover.changeCosts(coming.map(({ lease }) => lease.circuit)) : {};
    // `change_ms` tells the cluster how long each circuit's proving key takes to load. Until the pool has measured that, it does not prefetch,
    // because the cluster would mix circuits as if switching between them were free.
    const prefetch = change_ms === undefined ? 0 : options.prefetch();
    const max = leasesToPull({
      places: jobs.places - (options.prefetch() - prefetch),
      placed: jobs.places - jobs.free - ending,
      held: jobs.size - ending,
      unstarted: coming.filter(isUnstarted).length,
      prefetch,
      room: room(),
    });
    return Object.keys(change_ms ?? {}).length === 0 ? { max } : { max, change_ms };
  }

  function track(doing: Promise<void>): void {
    const guarded = doing.catch((error: unknown) => {
      if (!delivery.signal.aborted) options.onError(error);
    });
    work.add(guarded);
    void guarded.then(() => work.delete(guarded));
  }

  function stop(job: Job): void {
    job.abort.abort();
    jobs.wake();
  }

  function giveUp(job: Job): void {
    stop(job);
    jobs.remove(job);
    metrics.ended("returned");
    track(giveBack(delivery, job.lease));
  }

  function halt(job: Job): void {
    const { task_id, lease_id } = job.lease;
    log("told to stop", { task_id, lease_id, directive: "halted" });
    giveUp(job);
  }

  /**
   * Pauses a circuit whose prover runs a different program than the registered one, and releases its tasks, whose proofs would be invalid.
   * Running proofs are stopped only if `stops_proofs` is set.
   */
  async function pauseCircuit(circuit: string, reason: string, stops_proofs: boolean): Promise<void> {
    options.pauses.begin(circuit, reason);
    await options.onMachineFault();
    const isWasted = (job: Job) => !hasEnded(job) && (stops_proofs || job.state !== "proving");
    for (const job of jobs.all) if (job.lease.circuit === circuit && isWasted(job)) giveUp(job);
  }

  function releaseAtCapacity(job: Job): void {
    giveUp(job);
    released_at_capacity++;
    void machine.enter(NO_DEMAND, delivery.signal).then(
      ({ leave }) => {
        released_at_capacity--;
        leave();
      },
      () => {},
    );
  }

  async function until({ abort: { signal } }: Job, condition: () => boolean): Promise<void> {
    while (!signal.aborted && !condition()) await jobs.changed();
    signal.throwIfAborted();
  }

  function setStalled(job: Job, by: Job["stalled"]): void {
    if (job.stalled === by) return;
    job.stalled = by;
    jobs.wake();
    options.onResize();
  }

  function turnOf(job: Job): Turn & Pick<Reservation, "fallBack"> {
    let reservation: Reservation | undefined;
    /**
     * Whether a download of this job has stalled. Its download time then counts as 0 when the pool calculates how many tasks to prefetch,
     * because more prefetching does not help against a full disk or a failing server.
     */
    let stalled_once = false;
    function endDownloads(): void {
      jobs.note(job, undefined);
      setStalled(job, undefined);
    }
    function end(): void {
      endDownloads();
      const own = disks.get(job)?.own;
      if (own?.state === "proving") own.state = "ended";
      reservation?.leave();
      reservation = undefined;
      in_slot.delete(job);
      jobs.wake();
    }
    async function slot(): Promise<void> {
      if (in_slot.has(job)) return;
      jobs.move(job, "waiting");
      job.fetch_ms = stalled_once ? 0 : performance.now() - job.received_at;
      endDownloads();
      while (jobs.next(threads() - in_slot.size, in_slot) !== job) {
        job.abort.signal.throwIfAborted();
        await jobs.changed();
      }
      in_slot.add(job);
      jobs.wake();
      const timer =
        machine.max_proofs && !knowsPhases() ? setTimeout(releaseAtCapacity, AT_CAPACITY_MS, job) : undefined;
      const entering = machine.enter(memoryOf(job.lease.circuit), job.abort.signal);
      reservation = await entering.finally(() => clearTimeout(timer));
    }
    return {
      slot,
      fallBack: async () => reservation?.fallBack(),
      worksIn(directory, all) {
        const own = all.of(directory);
        if (own === undefined) return;
        const is_urgent = job.keeps_slot || job.lease.ahead_of !== undefined;
        own.occupant = { circuit: job.lease.circuit, is_urgent, giveUp: () => giveUp(job) };
        disks.set(job, { own, all });
      },
      async begin(load_allowance_ms) {
        job.load_allowance_ms = load_allowance_ms;
        await slot();
        const disk = disks.get(job);
        await disk?.all.begin(disk.own, job.abort.signal, () => {
          jobs.note(job, "The proof waits until other tasks have left room on the disk.");
          reservation?.suspend();
        });
        await reservation?.resume();
        jobs.note(job, undefined);
        jobs.move(job, "starting");
        const held_ms = performance.now() - job.received_at;
        if (
          !startsUnasked({ phases: knowsPhases(), held_ms, reported_waiting: job.reported_waiting === true })
        ) {
          report();
          await until(job, () => job.reported?.phase === "proving");
        } else if (load_allowance_ms !== undefined) {
          // A heartbeat tells the cluster that the prover loads a proving key first. Otherwise the load would count in the circuit's average
          // proving time.
          report();
        }
        job.abort.signal.throwIfAborted();
        jobs.move(job, "proving");
        job.proving_since = performance.now();
      },
      loads(load_allowance_ms) {
        job.load_allowance_ms = load_allowance_ms;
        report();
      },
      stalled(reason, by) {
        jobs.note(job, reason);
        stalled_once ||= by !== undefined;
        // The job stays marked as stalled until its downloads end. Its server may fail again, and each change of the mark changes the number of
        // leases that the pool may hold, for which the worker must register again.
        if (job.stalled === "server") return;
        if (by === "server" && stalled() >= STALLED_MAX)
          throw new ProverError("files-missing", reason ?? "", { fault: "transient" });
        setStalled(job, by);
      },
      proved() {
        end();
        jobs.move(job, "delivering");
        job.cancel.signal.addEventListener("abort", () => job.abort.abort());
      },
      limit: () => job.lease.max_runtime_ms,
      end,
    };
  }

  async function proveAndDeliver(job: Job): Promise<void> {
    const result = await prove(job);
    if (!(result instanceof ProverError)) await deliver(job, await store(job, result));
    const disk = disks.get(job);
    disk?.all.close(disk.own);
    if (!(result instanceof ProverError)) return;
    if (INTERRUPTED.includes(result.code) && !isEnding()) await sleep(SIGNAL_MS);
    if (job.abort.signal.aborted) return jobs.remove(job);
    // The signal that stops the pool has probably killed the prover too, so this failure must not count against the task.
    if (result.retryable && isEnding()) return giveUp(job);
    await reportFailure(job, result);
    jobs.remove(job);
  }

  /** Runs the prover, and returns its result or its error. If the job was aborted, the caller must not report that error. */
  async function prove(job: Job): Promise<Proved | ProverError> {
    const onProgress = (share: number) => {
      job.share = share;
    };
    const turn = turnOf(job);
    const lease = withParentFiles(job.lease);
    try {
      if (!proving.takesTurn?.(lease)) await turn.begin();
      const options = { signal: job.abort.signal, onProgress, ...(job.state === "fetching" && { turn }) };
      const proved = await proving.prove(lease, { ...options, beforeSnarkjs: turn.fallBack });
      jobs.move(job, "delivering");
      return proved;
    } catch (cause) {
      jobs.move(job, "reporting");
      // Any other exception, such as a full disk, becomes a failure of this task, so that it does not end the pool and its other proofs.
      return cause instanceof ProverError
        ? cause
        : new ProverError("prover-crashed", String(cause), { cause });
    } finally {
      turn.end();
    }
  }

  async function store(job: Job, made: Proved): Promise<Finished> {
    const { lease, founding_id, fetch_ms = 0 } = job;
    const { measured: _m, onVerdict: _v, ...proved } = made;
    job.proved = made;
    const { task_id, lease_id } = lease;
    // The number of tasks to prefetch is based on the shorter of the last two proofs, because a long one may have included loading a key.
    depth = prefetchDepth(depth, fetch_ms, Math.min(last_proof_ms, proved.duration_ms));
    last_proof_ms = proved.duration_ms;
    options.onResize();
    const result = { ...proved, worker_id, task_id, lease_id, founding_id };
    const finished = (await spool?.put(result, delivery.signal)) ?? result;
    log("proved", { task_id, lease_id, duration_ms: proved.duration_ms });
    if (job.load_allowance_ms === undefined) progress.took(lease.circuit, proved.duration_ms);
    metrics.proved(lease.circuit, proved.duration_ms);
    return finished;
  }

  /** Sends a result to the cluster, and acts on the answer. The result may have been proved under an earlier lease of the same task. */
  async function deliver(job: Job, finished: Finished): Promise<void> {
    const { lease, founding_id } = job;
    const { task_id, lease_id } = lease;
    jobs.move(job, "delivering");
    results.set(job, finished);
    // Once a heartbeat has reported the upload, this lease no longer counts against the worker's limit, so the pool can pull the next task. A
    // pool that prefetches more than two tasks for each slot has enough work without that heartbeat.
    if (finished.output !== undefined && options.prefetch() <= 2 * threads()) report();
    const proved_at = Date.now();
    const delivered = await deliverProof(
      delivery,
      { ...finished, worker_id, lease_id, founding_id },
      {
        next() {
          const next = wanted(1);
          return next.max > 0 && !job.placeless ? { ...next, max: 1, boot_id } : undefined;
        },
        peak_memory_bytes: job.proved?.measured?.peak_memory_bytes,
        cancelled: job.cancel.signal,
        onTrouble(reason) {
          jobs.note(job, `The result is not delivered yet: ${reason}`);
        },
      },
    );
    if (delivered.type === "kept") {
      if (job.lease.lease_id !== lease_id) return deliver(job, finished);
      if (spool !== undefined) keep(delivery, spool, finished, delivered);
      return jobs.suspend(job);
    }
    await spool?.remove(finished);
    if (delivered.type === "completed") {
      const { answer } = delivered;
      if (answer.duplicate) options.onLostAnswer();
      metrics.ended("taken");
      await job.proved?.onVerdict?.(true);
      const late = answer.accepted_late === true ? "yes" : undefined;
      log("completed", { task_id, lease_id, delivery_ms: Date.now() - proved_at, late });
      // The finished job is removed first, because the leases in the answer need its share of the pool's limit on leases.
      jobs.remove(job);
      take(answer.leases);
      return;
    }
    const { code, message } = delivered;
    metrics.ended("refused");
    const level = code === "lease-superseded" ? "info" : "error";
    const other = code === "proof-invalid" ? otherProgramIn(message) : undefined;
    if (other !== undefined) await pauseCircuit(lease.circuit, other, true);
    const refused = code === "proof-invalid" && !other ? await job.proved?.onVerdict?.(false) : undefined;
    log("proof not taken", { task_id, lease_id, code, error: message, output: refused?.output_file }, level);
    if (prover.resting) await options.onMachineFault();
    if (code === "invalid-request" || code === "too-large") {
      await deliverFailure(delivery, lease, { error_code: "not-deliverable", message, retryable: true });
    }
    jobs.remove(job);
  }

  /**
   * Handles a new lease of a task whose result the pool is already delivering from disk. The pool holds the lease without proving until that
   * delivery has ended. Otherwise another worker would prove the task again.
   */
  async function awaitRedelivery(job: Job, { result, completed }: Redelivery): Promise<void> {
    jobs.move(job, "delivering");
    jobs.note(job, "The result of an earlier attempt is not delivered yet.");
    results.set(job, result);
    report();
    const cancelled = once(job.cancel.signal, "abort").then(() => true);
    if (await Promise.race([completed, cancelled])) jobs.remove(job);
    else giveUp(job);
  }

  async function reportFailure({ lease }: Job, error: ProverError): Promise<void> {
    const { task_id, lease_id } = lease;
    const { code, fault: cause, lacks, retryable } = error;
    const { peak_memory_bytes, output_file } = error.measured;
    const text = failureMessage(error.message, lease.input, lease.input_json);
    const message = lease.sealed === undefined ? text : sealedMessage(code);
    const logged = options.unsealing.logs_errors ? text : message;
    log("failed", { task_id, lease_id, code, cause, error: logged, output: output_file }, "error");
    metrics.ended("failed");
    // The prover runs a different program than the registered one, so its circuit is paused. Running proofs are not stopped: they fail at once
    // anyway, and stopping one would restart the prover's process.
    if (code === "other-program") await pauseCircuit(lease.circuit, error.message, false);
    if (cause === "machine") await options.onMachineFault();
    await deliverFailure(delivery, lease, {
      error_code: code,
      message,
      retryable,
      cause,
      lacks,
      peak_memory_bytes,
    });
  }

  function take(leases: readonly LeaseOffer[]): number {
    let fresh = 0;
    for (const lease of leases) {
      const { task_id, lease_id, attempt } = lease;
      if (jobs.knows(lease_id)) continue;
      fresh++;
      if (jobs.continueUnder(lease)) continue;
      const job = closed || options.pauses.has(lease.circuit) ? undefined : jobs.add(lease);
      if (job === undefined) {
        track(giveBack(delivery, lease));
        continue;
      }
      job.keeps_slot ||= lease.ahead_of !== undefined && in_slot.size < threads();
      log("assigned", { task_id, lease_id, attempt });
      const kept = spool?.kept.get(task_id);
      spool?.kept.delete(task_id);
      const redelivery = spool?.redeliveries.get(task_id);
      if (kept !== undefined) track(deliver(job, kept));
      else if (redelivery !== undefined) track(awaitRedelivery(job, redelivery));
      else if (lease.halted) halt(job);
      else track(proveAndDeliver(job));
    }
    return fresh;
  }

  return {
    take,
    wanted,
    get depth() {
      return depth;
    },
    get stalled() {
      return stalled();
    },
    listing: reportPhases({
      jobs,
      progress,
      freeSlots: () => Math.min(threads() - in_slot.size, room()),
      report,
      signal: delivery.signal,
    }),
    follow({ leases, missing, founding_id }, listing) {
      jobs.founding_id = founding_id;
      const listed = new Map(listing.map((entry) => [entry.lease_id, entry]));
      for (const { lease_id, directive, max_runtime_ms, ahead_of, halted } of leases) {
        const job = jobs.get(lease_id);
        if (job === undefined) continue;
        const { task_id } = job.lease;
        if (directive === "continue") job.founding_id = founding_id;
        if (directive === "continue" && knowsPhases()) job.lease = { ...job.lease, max_runtime_ms };
        const { phase, note } = listed.get(lease_id) ?? {};
        job.reported = { phase, note };
        const result = results.get(job);
        job.placeless =
          knowsPhases() &&
          phase === "delivering" &&
          result !== undefined &&
          spool?.isWritten(result) === true;
        jobs.putAhead(job, ahead_of);
        if (halted && isBeforeProof(job)) halt(job);
        const verdict = afterDirective(directive, job.founding_id === founding_id);
        if (verdict === "drop") job.cancel.abort();
        if (verdict === "go-on" || hasEnded(job) || job.abort.signal.aborted) continue;
        // `missing` lists this worker's leases that the pool has not reported, for example because a pull's answer was lost. If one is for the
        // same task, the running proof continues under it.
        const newer = missing.find((id) => id.startsWith(`${task_id}.`) && !jobs.knows(id));
        if (newer !== undefined && jobs.continueUnder({ ...job.lease, lease_id: newer })) continue;
        log("told to stop", { task_id, lease_id, directive });
        if (job.state === "starting" && directive === "lost")
          jobs.refused(jobs.all.find(({ lease }) => !listed.has(lease.lease_id)));
        stop(job);
      }
      jobs.wake();
    },
    close() {
      closed = true;
      spool?.retryNow();
      for (const job of jobs.all) if (isBeforeProof(job)) giveUp(job);
    },
    abandon() {
      spool?.retryNow();
      for (const job of jobs.all) if (job.state === "proving") giveUp(job);
    },
    async finished() {
      while (work.size > 0) await Promise.all(work);
    },
  };
}

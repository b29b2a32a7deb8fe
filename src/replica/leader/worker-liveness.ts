/**
 * Uses heartbeats to track which workers are alive and which leases they are working on. This state is only
 * in the leader's memory, so all worker and lease timeouts restart after a leader change.
 *
 * The methods return commands for the leader to propose. If a command hasn't taken effect after a third of a
 * lease period, it is returned again.
 */

import type { WorkerHeartbeat } from "../../protocol/rpc.ts";
import type { CommandBody, KeyLoadCosts, LeaseReport } from "../../state-machine/commands.ts";
import type { Refused } from "../../state-machine/outcomes.ts";
import { bootSuperseded, workerUnknown } from "../../state-machine/outcomes.ts";
import {
  type Instant,
  LEASE_PERIODS_UNTIL_DEAD,
  type WorkerRecord,
  type WorkerState,
} from "../../state-machine/records.ts";
import { RULE } from "../../state-machine/rules.ts";
import { Heap } from "../../state-machine/scheduling/heap.ts";
import { isPrefetched, isResumable, leaseName } from "../../state-machine/state/task-lifecycle.ts";
import type { StateMachine } from "../../state-machine/state-machine.ts";
import type { HeartbeatResult, LeaseView, WorkerView } from "../../state-machine/views.ts";

/** The liveness state of one worker process. */
interface WatchedWorker {
  readonly worker_id: string;
  readonly boot_id: string;
  readonly registered_at: Instant;
  /** The last sign of life: a heartbeat, a pull or an open socket. */
  heard_at: Instant;
  heartbeat_at: Instant;
  /** When heartbeats last resumed after a gap of at least one lease period. */
  returned_at: Instant;
  /** The current leases that are missing from the worker's heartbeats, and when each was first missing. */
  readonly omitted: Map<string, Instant>;
  /** The progress of each lease, as the last heartbeat reported it. */
  progress: ReadonlyMap<string, number>;
  /** The circuit switching costs from the worker's last pull. */
  change_ms: KeyLoadCosts | undefined;
  proposed: { readonly state: WorkerState; readonly at: Instant } | undefined;
  /** When to check this worker next. Any of its entries in `#schedule` with a different time are stale. */
  check_at: Instant | undefined;
}

interface Check {
  readonly at: Instant;
  readonly watched: WatchedWorker;
}

interface ExpectedState {
  readonly state: WorkerState;
  readonly until: Instant;
}

export class WorkerLiveness {
  readonly #stateMachine: StateMachine;
  readonly #leaseMs: number;
  /** A worker is dead after this time without a sign of life. */
  readonly #deadMs: number;
  readonly #retryMs: number;
  readonly #startedAt: Instant;
  readonly #watched = new Map<string, WatchedWorker>();
  readonly #schedule = new Heap<Check>((a, b) => a.at < b.at);
  /** The leases that we have proposed to expire, and when we did so. */
  readonly #proposedLeases = new Map<string, Instant>();
  #registrations = -1;
  #checkedAt: Instant;

  constructor(stateMachine: StateMachine, leaseMs: number, now: Instant) {
    this.#stateMachine = stateMachine;
    this.#leaseMs = leaseMs;
    this.#deadMs = LEASE_PERIODS_UNTIL_DEAD * leaseMs;
    this.#retryMs = Math.ceil(leaseMs / 3);
    this.#startedAt = now;
    this.#checkedAt = now;
    this.#watchAll(now);
  }

  /**
   * Processes a heartbeat. Returns a directive for each lease that it lists, plus any commands that the
   * leader should propose. Rejects the heartbeat if the worker needs to register first.
   */
  heartbeat(
    { worker_id, boot_id, leases }: WorkerHeartbeat,
    now: Instant,
  ): { readonly result: HeartbeatResult; readonly propose: readonly CommandBody[] } | Refused {
    const stateMachine = this.#stateMachine;
    const worker = stateMachine.workerRecord(worker_id);
    if (worker === undefined || worker.state === "dead") return workerUnknown(worker_id);
    if (worker.boot_id !== boot_id) return bootSuperseded(worker_id);
    const watched = this.#watch(worker, now);
    watched.heard_at = now;
    if (now >= watched.heartbeat_at + this.#leaseMs) watched.returned_at = now;
    watched.heartbeat_at = now;

    const propose: CommandBody[] = [];
    if (worker.state === "suspect") propose.push(...this.#proposeState(watched, "active", now));
    const listed = new Set<string>();
    const starting: string[] = [];
    const reports: LeaseReport[] = [];
    const progress = new Map<string, number>();
    const expiresAt = new Date(now + this.#deadMs).toISOString();
    const responses: HeartbeatResult["leases"][number][] = [];
    const adviceFor = stateMachine.leases.startAdvice(
      leases.flatMap((one) => {
        const lease = isPrefetched(one) ? stateMachine.lease(one.lease_id) : undefined;
        return lease?.current && lease.attempt.worker_id === worker_id ? lease : [];
      }),
    );
    for (const one of leases) {
      const { lease_id, progress: done } = one;
      if (listed.has(lease_id)) continue;
      listed.add(lease_id);
      const lease = stateMachine.lease(lease_id);
      const directive = directiveFor(watched, lease, stateMachine);
      if (directive !== "continue" || lease === undefined) {
        responses.push({ lease_id, directive });
        continue;
      }
      const maxRuntimeMs = stateMachine.leases.limitOf(lease.task);
      responses.push({
        lease_id,
        directive,
        expires_at: expiresAt,
        ...(maxRuntimeMs !== undefined && { max_runtime_ms: maxRuntimeMs }),
        ...adviceFor(lease),
      });
      const report = reportOf(lease, one, stateMachine.rules);
      if (report !== undefined) reports.push(report);
      if (report || lease.task.status !== "in_progress" || lease.attempt.imported_at !== undefined)
        starting.push(lease_id);
      if (done !== undefined) progress.set(lease_id, done);
    }
    watched.progress = progress;
    if (starting.length > 0)
      propose.push({ type: "start-leases", lease_ids: starting, ...(reports.length > 0 && { reports }) });

    const omitted = new Map(watched.omitted);
    watched.omitted.clear();
    const missing: string[] = [];
    for (const { attempt } of stateMachine.leasesOf(worker_id)) {
      const { lease_id } = attempt;
      if (listed.has(lease_id) || attempt.imported_at !== undefined) continue;
      missing.push(lease_id);
      watched.omitted.set(lease_id, omitted.get(lease_id) ?? now);
    }
    return { result: { leases: responses, missing }, propose };
  }

  /**
   * Returns a `start-leases` command for any prefetched tasks that this heartbeat reports as proving. The
   * command must be applied before we respond, because until then, such a task can be reassigned to an idle
   * worker or held back for a more urgent task.
   */
  starts({ worker_id, boot_id, leases }: WorkerHeartbeat): CommandBody | undefined {
    const reports = leases.flatMap((one) => {
      const lease = one.phase === "proving" ? this.#stateMachine.lease(one.lease_id) : undefined;
      const isOwn =
        lease?.current && lease.attempt.worker_id === worker_id && lease.attempt.boot_id === boot_id;
      return (isOwn && isPrefetched(lease.attempt) && reportOf(lease, one, this.#stateMachine.rules)) || [];
    });
    if (reports.length === 0) return undefined;
    const listed = new Set(leases.map(({ lease_id }) => lease_id));
    const unlisted = this.#stateMachine
      .leasesOf(worker_id)
      .flatMap(({ attempt: { lease_id, phase } }) =>
        phase === "granted" && !listed.has(lease_id) ? lease_id : [],
      );
    const changeMs = this.#watched.get(worker_id)?.change_ms;
    const consent = { unlisted, ...(changeMs && { change_ms: changeMs }) };
    return { type: "start-leases", lease_ids: reports.map(({ lease_id }) => lease_id), reports, consent };
  }

  /** Records a pull as a sign of life, and remembers the worker's switching costs. */
  pulled(workerId: string, bootId: string, now: Instant, changeMs: KeyLoadCosts | undefined): void {
    this.heard(workerId, bootId, now);
    const watched = this.#watched.get(workerId);
    if (watched?.boot_id === bootId) watched.change_ms = changeMs;
  }

  /** Records a sign of life other than a heartbeat, such as a pull. This doesn't extend leases. */
  heard(workerId: string, bootId: string, now: Instant): void {
    const worker = this.#stateMachine.workerRecord(workerId);
    if (worker === undefined || worker.boot_id !== bootId || worker.state === "dead") return;
    const watched = this.#watch(worker, now);
    watched.heard_at = now;
    if (worker.state === "suspect") this.#checkAt(watched, now);
  }

  /** Returns the commands for any worker and lease timeouts that have expired. */
  due(now: Instant): readonly CommandBody[] {
    this.#checkedAt = Math.max(this.#checkedAt, now);
    this.#watchAll(now);
    const propose: CommandBody[] = [];
    for (let next = this.#nextCheck(); next !== undefined && next.at <= now; next = this.#nextCheck()) {
      this.#schedule.pop();
      next.watched.check_at = undefined;
      propose.push(...this.#check(next.watched, now));
    }
    for (const leaseId of this.#stateMachine.leases.deadlines.overdue(now)) {
      if ((this.#timeOutAt(leaseId, now) ?? Infinity) <= now)
        propose.push(...this.#proposeExpiry(leaseId, "timed-out", now));
    }
    if (now >= this.#startedAt + this.#deadMs) {
      for (const leaseId of this.#stateMachine.leases.imported.overdue(now - this.#deadMs))
        propose.push(...this.#proposeExpiry(leaseId, "missing", now));
    }
    for (const [leaseId, at] of this.#proposedLeases) {
      // Forget proposals that are no longer needed, so that `nextDue` doesn't stay in the past. If an overdue
      // proposal were still needed, the code above would have just retried it.
      if (!this.#stateMachine.lease(leaseId)?.current || at + this.#retryMs <= now)
        this.#proposedLeases.delete(leaseId);
    }
    return propose;
  }

  /** When to call {@link due} again. */
  get nextDue(): Instant | undefined {
    const stateMachine = this.#stateMachine;
    const times: Instant[] = [];
    for (const leaseId of stateMachine.leases.deadlines.overdue(this.#checkedAt)) {
      const at = this.#timeOutAt(leaseId, this.#checkedAt);
      if (at !== undefined && !this.#proposedLeases.has(leaseId)) times.push(at);
    }
    const overdue = stateMachine.leases.deadlines.nextAfter(this.#checkedAt);
    if (overdue !== undefined) times.push(overdue);
    const imported = stateMachine.leases.imported.first;
    if (imported !== undefined && !this.#proposedLeases.has(imported.key))
      times.push(Math.max(imported.at, this.#startedAt) + this.#deadMs);
    const next = this.#nextCheck();
    if (next !== undefined) times.push(next.at);
    // Schedule a check to start tracking newly registered workers. It doesn't have to be immediate, because
    // they can't time out for a full lease period.
    if (this.#registrations !== stateMachine.registrations) times.push(this.#checkedAt + this.#retryMs);
    for (const [leaseId, at] of this.#proposedLeases) {
      if (stateMachine.lease(leaseId)?.current) times.push(at + this.#retryMs);
    }
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /**
   * Returns when a lease will expire unless a heartbeat renews it. That is two lease periods after its
   * worker's last heartbeat, or sooner if that heartbeat omitted it. Returns undefined if the lease isn't
   * current.
   */
  expiresAt(leaseId: string, now: Instant): Instant | undefined {
    const lease = this.#stateMachine.lease(leaseId);
    if (!lease?.current) return undefined;
    const { worker_id, boot_id, granted_at } = lease.attempt;
    const watched = this.#watched.get(worker_id);
    if (watched?.boot_id === boot_id)
      return this.#expiry(watched, lease, lastHeartbeatFor(watched, lease, now));
    return Math.max(this.#startedAt, granted_at) + this.#deadMs;
  }

  /** Returns the fraction of a lease's work that is done, according to the last heartbeat. */
  progressOf(leaseId: string): number | undefined {
    const lease = this.#stateMachine.lease(leaseId);
    return lease?.current ? this.#watched.get(lease.attempt.worker_id)?.progress.get(leaseId) : undefined;
  }

  /** Returns how long ago we heard from a worker, and its progress keyed by lease name. */
  observed(workerId: string, now: Instant): Pick<WorkerView, "heard_ms_ago" | "progress"> {
    const watched = this.#watched.get(workerId);
    if (watched === undefined) return {};
    const progress = this.#stateMachine.leasesOf(workerId).flatMap(({ task, attempt: { lease_id } }) => {
      const done = watched.progress.get(lease_id);
      return done === undefined ? [] : [[leaseName(task.task_id, lease_id), done] as const];
    });
    return {
      heard_ms_ago: now - watched.heard_at,
      ...(progress.length === 0 ? {} : { progress: Object.fromEntries(progress) }),
    };
  }

  #checkAt(watched: WatchedWorker, at: Instant): void {
    if (watched.check_at !== undefined && watched.check_at <= at) return;
    watched.check_at = at;
    this.#schedule.push({ at, watched });
  }

  /** Returns the next scheduled check, discarding stale ones and those for dead workers. */
  #nextCheck(): Check | undefined {
    for (;;) {
      const first = this.#schedule.peek();
      if (first === undefined) return undefined;
      const { at, watched } = first;
      const { worker_id, registered_at } = watched;
      const worker = this.#stateMachine.workerRecord(worker_id);
      const alive = worker !== undefined && worker.state !== "dead" && worker.registered_at === registered_at;
      if (alive && this.#watched.get(worker_id) === watched && watched.check_at === at) return first;
      this.#schedule.pop();
      if (watched.check_at === at) watched.check_at = undefined;
    }
  }

  /**
   * Returns a worker's liveness state, creating it if necessary. Each registration restarts the worker's
   * timeout.
   */
  #watch(worker: WorkerRecord, now: Instant): WatchedWorker {
    const { worker_id, boot_id, registered_at } = worker;
    const known = this.#watched.get(worker_id);
    if (known?.boot_id === boot_id && known.registered_at === registered_at) return known;
    // Registering doesn't renew leases, so a process that registers again keeps the time of its last
    // heartbeat.
    const before = known?.boot_id === boot_id ? known : undefined;
    const watched: WatchedWorker = {
      worker_id,
      boot_id,
      registered_at,
      heard_at: now,
      heartbeat_at: before?.heartbeat_at ?? now,
      returned_at: before?.returned_at ?? 0,
      omitted: before?.omitted ?? new Map(),
      progress: before?.progress ?? new Map(),
      change_ms: before?.change_ms,
      proposed: undefined,
      check_at: undefined,
    };
    this.#watched.set(worker_id, watched);
    if (worker.state !== "dead") this.#checkAt(watched, before === undefined ? now + this.#leaseMs : now);
    return watched;
  }

  #watchAll(now: Instant): void {
    const stateMachine = this.#stateMachine;
    if (this.#registrations === stateMachine.registrations) return;
    this.#registrations = stateMachine.registrations;
    for (const worker of stateMachine.workerRecords()) this.#watch(worker, now);
    for (const workerId of this.#watched.keys()) {
      if (stateMachine.workerRecord(workerId) === undefined) this.#watched.delete(workerId);
    }
  }

  #expiry({ omitted }: WatchedWorker, { attempt }: LeaseView, heartbeatAt: Instant): Instant {
    const since = omitted.get(attempt.lease_id);
    const end = heartbeatAt + this.#deadMs;
    return since === undefined ? end : Math.min(end, since + this.#leaseMs);
  }

  /** Returns when a lease expires even if its worker is still alive. */
  #deadline(watched: WatchedWorker, lease: LeaseView, now: Instant): Instant {
    const { heard_at } = watched;
    const heartbeatAt = lastHeartbeatFor(watched, lease, now);
    // The grant's timestamp can be slightly earlier than the time at which we recorded the pull. If we
    // haven't heard from the worker since, the lease should expire because the worker is dead, and not a
    // moment earlier as "missing".
    const silentSincePull = heard_at - heartbeatAt < this.#retryMs;
    return this.#expiry(watched, lease, silentSincePull ? Math.max(heartbeatAt, heard_at) : heartbeatAt);
  }

  /**
   * Returns the state that a worker should be in, given when we last heard from it, and when that state will
   * change if we hear nothing more.
   */
  #stateAt(now: Instant, { heard_at }: WatchedWorker, { state }: WorkerRecord): ExpectedState {
    const suspectAt = heard_at + this.#leaseMs;
    const deadAt = heard_at + this.#deadMs;
    if (now >= deadAt) return { state: "dead", until: Number.POSITIVE_INFINITY };
    if (now >= suspectAt) return { state: "suspect", until: deadAt };
    return { state: state === "suspect" ? "active" : state, until: suspectAt };
  }

  /** Returns a command that changes the worker's state, unless we recently proposed the same change. */
  #proposeState(watched: WatchedWorker, state: WorkerState, now: Instant): readonly CommandBody[] {
    const { worker_id, boot_id, proposed } = watched;
    if (proposed?.state === state && now < proposed.at + this.#retryMs) return [];
    watched.proposed = { state, at: now };
    return [{ type: "set-worker-state", worker_id, boot_id, state }];
  }

  #proposeExpiry(leaseId: string, reason: "missing" | "timed-out", now: Instant): readonly CommandBody[] {
    const proposed = this.#proposedLeases.get(leaseId);
    if (proposed !== undefined && now < proposed + this.#retryMs) return [];
    this.#proposedLeases.set(leaseId, now);
    return [{ type: "expire-lease", lease_id: leaseId, reason }];
  }

  /**
   * Returns when to time out a lease that has exceeded its time limit, or undefined if we can't yet.
   *
   * - If the proof may have finished while there was no leader or the worker was unreachable, it gets one
   *   heartbeat interval to arrive.
   * - This leader must have received a heartbeat within the last lease period, so that a crashed worker
   *   doesn't cost the task an attempt. An open socket isn't enough, because it can outlive a machine that
   *   has lost power.
   * - Timing out the last attempt fails the task, so that also requires a heartbeat that listed the lease
   *   after its time limit.
   */
  #timeOutAt(leaseId: string, now: Instant): Instant | undefined {
    const lease = this.#stateMachine.lease(leaseId);
    if (lease === undefined) return undefined;
    const { granted_at, worker_id } = lease.attempt;
    const inherited = granted_at < this.#startedAt;
    const { heartbeat_at = 0, returned_at = 0, omitted } = this.#watched.get(worker_id) ?? {};
    const isLast = lease.task.attempts_spent + 1 >= lease.task.max_attempts;
    const isConfirmed =
      this.#stateMachine.leases.deadlines.isOverdue(leaseId, heartbeat_at) && !omitted?.has(leaseId);
    if (isLast && !isConfirmed) return undefined;
    if (
      now >= Math.max(heartbeat_at, granted_at) + this.#leaseMs ||
      (inherited && heartbeat_at <= this.#startedAt)
    )
      return undefined;
    if (returned_at >= granted_at + this.#leaseMs) return Math.max(now, returned_at + this.#retryMs);
    return inherited ? Math.max(now, this.#startedAt + this.#retryMs) : now;
  }

  #check(watched: WatchedWorker, now: Instant): readonly CommandBody[] {
    const { worker_id } = watched;
    const worker = this.#stateMachine.workerRecord(worker_id);
    if (worker === undefined) return [];
    const { state, until } = this.#stateAt(now, watched, worker);
    const changes = state !== worker.state;
    const propose = changes ? [...this.#proposeState(watched, state, now)] : [];
    let next = changes ? Math.min(until, now + this.#retryMs) : until;
    if (state !== "dead") {
      for (const lease of this.#stateMachine.leasesOf(worker_id)) {
        if (lease.attempt.imported_at !== undefined) continue;
        const at = this.#deadline(watched, lease, now);
        if (at <= now) propose.push(...this.#proposeExpiry(lease.attempt.lease_id, "missing", now));
        next = Math.min(next, at <= now ? now + this.#retryMs : at);
      }
    }
    this.#checkAt(watched, next);
    return propose;
  }
}

/**
 * Returns the time from which a lease's expiry is measured. The grant itself counts as its first heartbeat.
 */
function lastHeartbeatFor({ heartbeat_at }: WatchedWorker, { attempt }: LeaseView, now: Instant): Instant {
  return Math.max(heartbeat_at, Math.min(attempt.granted_at, now));
}

/**
 * Returns a report if the heartbeat has information about a lease that isn't in the log yet. If a worker
 * supports phases but doesn't specify one, it is proving.
 */
function reportOf(
  { attempt }: LeaseView,
  { lease_id, phase = "proving", note, load_allowance_ms }: WorkerHeartbeat["leases"][number],
  rules: number,
): LeaseReport | undefined {
  const loads = rules >= RULE.attemptMeasures && load_allowance_ms && !attempt.load_allowance_ms;
  const isKnown = !loads && attempt.phase === phase && attempt.note === (note || undefined);
  if (attempt.phase === undefined || isKnown) return undefined;
  return { lease_id, phase, ...(note ? { note } : {}), ...(loads ? { load_allowance_ms } : {}) };
}

function directiveFor(
  { worker_id, boot_id }: WatchedWorker,
  lease: LeaseView | undefined,
  { rules, leases }: StateMachine,
): "continue" | "cancel" | "lost" {
  if (lease === undefined || lease.attempt.worker_id !== worker_id) return "lost";
  if (lease.current && lease.attempt.boot_id === boot_id) return "continue";
  if (rules >= RULE.resumesLeases && isResumable(lease) && lease.attempt.boot_id === boot_id)
    return "continue";
  return leases.takesResult(lease.task) ? "lost" : "cancel";
}

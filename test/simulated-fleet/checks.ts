/**
 * Checks the simulated fleet's invariants. The checks rely on what the machines can do and have actually
 * done, rather than trusting the scheduler's records.
 *
 * 1. `completes`: at most two provable tasks fail each time a circuit's prover breaks on a machine without
 *    reporting the cause.
 * 2. `expires`: a task never expires before its deadline.
 * 3. `loses`: the cluster gives up on a task only after ten of its machines have really been lost.
 * 4. `keeps-results`: a finished result is never dropped while its task could still use it.
 * 5. `ends`: a task that no machine can prove eventually terminates.
 * 6. `works`: no machine stays idle for long while a task is waiting, unless it is leaving the task to a
 *    better candidate. Every open task reports why it is waiting.
 * 7. `prefetches`: a prefetched task isn't withheld from an idle machine, doesn't start while its circuit is
 *    paused, and doesn't time out.
 * 8. `order`: a free slot gets the most urgent task that hasn't started (order.ts).
 * 9. `pools`: each pool fills its slots without exceeding them, never repeats a proof, stops proofs and
 *    delivers results promptly, and doesn't crash (pool-checks.ts).
 * 10. `waste`: after a task's second wasted prefetch, every further one must result in an attempt being
 *     started (waste.ts).
 */
import {
  type CommandBody,
  hasEnded,
  type Outcome,
  type TaskRecord,
  type TaskView,
  type WorkerRecord,
} from "../../src/state-machine/index.ts";
import type { OpenTask } from "../../src/state-machine/record-store.ts";
import { FRESH_MS } from "../../worker-sim/pool/decisions.ts";
import type { Cluster } from "./cluster.ts";
import type { Machine, MachineObserver } from "./machine.ts";
import { type Choice, findSkippedTask, movesOf } from "./order.ts";
import { PoolChecks } from "./pool-checks.ts";
import type { Attempt } from "./prover.ts";
import type { Cause, Scenario, TaskPlan } from "./scenario.ts";
import { START, type VirtualClock } from "./virtual-clock.ts";
import { WasteChecks } from "./waste.ts";

export interface Violation {
  readonly invariant:
    | "completes"
    | "expires"
    | "loses"
    | "keeps-results"
    | "ends"
    | "works"
    | "prefetches"
    | "order"
    | "pools"
    | "waste"
    | "graphs";
  readonly text: string;
}

/** Task counts by final outcome. `wronged` counts tasks that failed even though they were provable. */
export type OutcomeCounts = Record<
  "completed" | "unprovable" | "wronged" | "expired" | "lost-workers" | "failed-parent" | "open",
  number
>;

/** A task's failures, as observed by the machines. */
interface Failures {
  readonly first_at: number;
  /**
   * For each worker, the time of its latest failure (`at`) and of its latest non-transient failure
   * (`broke_at`).
   */
  readonly workers: Map<string, { readonly at: number; readonly broke_at: number }>;
  /** The workers that have failed the task, except those with only a single transient failure. */
  readonly unable: Set<string>;
  readonly lacking_memory: Set<string>;
}

// The manual promises these values. We hardcode them instead of importing them, so that the checks also catch
// a change in the implementation.
const PAUSE_MAX_MS = 60_000;
const LOSSES_MAX = 10;
const REPAIR_MOVES_MAX = 4;
const WRONGED_PER_BREAKAGE = 2;
const REASONS_CHECKED = 3;

/** Counts how often a circuit's prover breaks on some machine without reporting the cause. */
function breakagesOf({ machines }: Scenario, circuit: string): number {
  const faults = machines.flatMap((machine) => (machine.circuits.includes(circuit) ? machine.faults : []));
  return faults.filter((fault) => fault.cause === "unknown" && (fault.circuit ?? circuit) === circuit).length;
}

export class Checks implements MachineObserver {
  readonly violations: Violation[] = [];
  /** The total time spent on successful proofs, excluding key loading. */
  useful_ms = 0;
  /** Maps each paused circuit to the time at which it was paused. */
  readonly paused = new Map<string, number>();
  machines: readonly Machine[] = [];
  readonly #scenario: Scenario;
  readonly #agenda: VirtualClock;
  readonly #cluster: Cluster;
  readonly #failures = new Map<string, Failures>();
  /** The IDs of leases whose machine or cluster was lost. */
  readonly #interrupted = new Set<string>();
  readonly #idleSince = new Map<Machine, number>();
  /** The workers whose last report to the cluster was an accepted proof, and not a failure. */
  readonly #repaired = new Set<string>();
  readonly #pools: PoolChecks;
  readonly #waste: WasteChecks;

  constructor(scenario: Scenario, agenda: VirtualClock, cluster: Cluster) {
    this.#scenario = scenario;
    this.#agenda = agenda;
    this.#cluster = cluster;
    this.#pools = new PoolChecks(scenario, agenda, cluster, (text) => this.#violated("pools", text));
    this.#waste = new WasteChecks(cluster, (text) => this.#violated("waste", text));
  }

  observe(command: CommandBody): (outcome: Outcome) => void {
    const checkChoice = this.#observeChoice(command);
    return (outcome) => {
      checkChoice?.(outcome);
      this.#waste.applied(command);
      if (command.type === "complete-lease" && outcome.type === "completed" && !outcome.duplicate)
        this.#repaired.add(command.worker_id);
      if (outcome.type === "attempt-ended" && outcome.attempt.outcome !== "released")
        this.#repaired.delete(outcome.attempt.worker_id);
      // A pull can arrive after the pool that sent it has exited. A lease granted to such a pool counts as
      // interrupted from the start.
      for (const { lease_id } of "leases" in outcome ? outcome.leases : []) {
        const { worker_id = "", boot_id = "" } = this.#cluster.state.lease(lease_id)?.attempt ?? {};
        if (!this.machines.some((machine) => machine.runs(worker_id, boot_id)))
          this.#interrupted.add(lease_id);
      }
    };
  }

  /**
   * If the command may assign a task to a free slot, returns a callback to run after the command is applied.
   * The callback checks that no more urgent task was skipped.
   */
  #observeChoice(command: CommandBody): ((outcome: Outcome) => void) | undefined {
    const { state } = this.#cluster;
    if (command.type === "start-leases" && command.consent !== undefined) {
      const { change_ms } = command.consent;
      const waited = command.lease_ids.filter((id) => state.lease(id)?.attempt.phase === "waiting");
      return () => {
        for (const lease of waited.map((id) => state.lease(id)))
          if (lease?.current) this.#chosen(lease.attempt.worker_id, lease.task.task_id, "consent", change_ms);
      };
    }
    if (command.type !== "grant-leases") return undefined;
    const { worker_id, max, change_ms } = command;
    const { max_concurrent_tasks = 0, prefetch = 0 } = state.workerRecord(worker_id) ?? {};
    if (state.leasesOf(worker_id).length >= max_concurrent_tasks - prefetch || max <= prefetch)
      return undefined;
    const { now } = this.#agenda;
    return (outcome) => {
      const first = outcome.type === "granted" ? outcome.leases[0] : undefined;
      if (first?.granted_at === now) this.#chosen(worker_id, first.task_id, "grant", change_ms);
    };
  }

  #chosen(workerId: string, taskId: string, by: Choice["by"], changeMs: Choice["change_ms"]): void {
    const { now } = this.#agenda;
    const machine = this.machines.find((one) => one.worker_id === workerId);
    const askedAt = now - this.#scenario.network.latency_ms;
    const urgent =
      machine &&
      findSkippedTask(
        this.#cluster,
        machine,
        { task_id: taskId, by, change_ms: changeMs, asked_at: askedAt },
        now,
      );
    if (urgent !== undefined) this.#violated("order", `${taskId} got a slot of ${workerId} before ${urgent}`);
  }

  received(machine: Machine): void {
    this.#idleSince.delete(machine);
  }

  began(machine: Machine, attempt: Attempt): void {
    const { task_id, plan, worker_id, founding } = attempt;
    const { now } = this.#agenda;
    const isKnown = founding === this.#cluster.founding;
    // Allow for network latency. When the circuit is paused, a response that lets the task start may already
    // be in flight.
    const heardAt = (this.paused.get(plan.circuit) ?? now) + this.#scenario.network.latency_ms;
    if (isKnown && now > heardAt + FRESH_MS)
      this.#violated("prefetches", `${task_id} began on ${worker_id} while its circuit was paused`);
    this.#pools.began(machine, attempt);
    this.#waste.tried(task_id);
  }

  failed({ task_id, worker_id, state }: Attempt, failure: Cause): void {
    if (state === "downloading") this.#waste.tried(task_id);
    const failures = this.#failures.get(task_id) ?? {
      first_at: this.#agenda.now,
      workers: new Map(),
      unable: new Set(),
      lacking_memory: new Set(),
    };
    this.#failures.set(task_id, failures);
    const { now } = this.#agenda;
    const before = failures.workers.get(worker_id);
    if (failure !== "transient" || before !== undefined) failures.unable.add(worker_id);
    failures.workers.set(worker_id, {
      at: now,
      broke_at: failure === "transient" ? (before?.broke_at ?? 0) : now,
    });
    if (failure === "memory") failures.lacking_memory.add(worker_id);
  }

  /**
   * Snapshots the recorded failures and wasted prefetches. Returns a function that rolls them back to this
   * snapshot, for use when the cluster is restored from a backup.
   */
  backUp(): () => void {
    const known = structuredClone(this.#failures);
    const forgetWaste = this.#waste.backUp();
    return () => {
      forgetWaste();
      this.#repaired.clear();
      this.#failures.clear();
      for (const [taskId, failures] of known) this.#failures.set(taskId, failures);
    };
  }

  vanished(machine: Machine): void {
    for (const { attempt } of this.#cluster.state.leasesOf(machine.worker_id))
      this.#interrupted.add(attempt.lease_id);
    this.#pools.interrupted(machine);
  }

  ended(machine: Machine, error: unknown): void {
    if (machine.isCut) this.vanished(machine);
    this.#pools.ended(machine, error);
  }

  proved(machine: Machine, { plan }: Attempt): void {
    this.useful_ms += plan.proof_ms * machine.plan.slowness;
  }

  removed({ worker_id }: Machine, taskId: string): void {
    // Dropping the result of an unknown task is also a violation, because the cluster may be in the middle of
    // a restore and import that task later.
    const status = this.#cluster.state.task(taskId)?.status ?? "unknown";
    if (status !== "completed" && status !== "expired")
      this.#violated("keeps-results", `${worker_id} dropped its result for ${taskId}, which is ${status}`);
  }

  /** Runs the periodic checks. Called once per heartbeat interval. */
  watch(): void {
    const { now } = this.#agenda;
    const { state, records } = this.#cluster;
    const { lease_ms } = this.#scenario;
    for (const pool of this.machines) {
      this.#pools.watch(pool);
      const isIdle = pool.isConnected && pool.attempts.length < pool.plan.slots;
      const task = isIdle ? this.#taskFor(pool) : undefined;
      if (task === undefined) {
        this.#idleSince.delete(pool);
        continue;
      }
      const since = this.#idleSince.get(pool) ?? now;
      this.#idleSince.set(pool, since);
      // Allow a few lease durations of extra time. The cluster may have granted leases that the pool never
      // received, and those count against the pool's capacity until they expire.
      if (now - since <= PAUSE_MAX_MS + 3 * lease_ms + this.#sparedLoadMs(pool, task)) continue;
      const invariant = task.status === "pending" ? "works" : "prefetches";
      this.#violated(invariant, `${pool.worker_id} idles for ${now - since} ms beside ${task.task_id}`);
      this.#idleSince.delete(pool);
    }
    let checked = 0;
    for (const { task_id } of records.openTasks()) {
      const { waiting } = state.query({ type: "task", task_id }) as TaskView;
      const needsTime = waiting?.for === "retry" || waiting?.for === "paused-worker";
      if (waiting === undefined || (needsTime && (waiting.until ?? 0) <= state.time))
        this.#violated("works", `${task_id} has the reason ${JSON.stringify(waiting)}`);
      if (++checked === REASONS_CHECKED) break;
    }
  }

  /**
   * Finds a task that this machine should take, either from the queue or from another machine's prefetched
   * tasks.
   */
  #taskFor({ plan, worker_id }: Machine): OpenTask | undefined {
    const { state, records } = this.#cluster;
    if (state.counts.tasks.pending + state.leases.prefetched() === 0) return undefined;
    for (const task of records.openTasks() as Iterable<TaskRecord>) {
      const { task_id, circuit, status, attempts } = task;
      if (!plan.circuits.includes(circuit) || this.paused.has(circuit)) continue;
      if (status === "pending" && !this.#mayLeave(task, worker_id)) return task;
      const last = attempts.at(-1);
      if (last?.phase !== "waiting" || last.outcome !== undefined || last.worker_id === worker_id) continue;
      if (!this.#failures.get(task_id)?.unable.has(worker_id) || this.#takesBack(task, worker_id))
        return task;
    }
    return undefined;
  }

  /**
   * Returns whether a worker that has failed a task should reclaim it from another worker that has prefetched
   * it. Since state machine version 13, a repaired worker does so, unless it ran out of memory on the task,
   * only one attempt remains, or the task has already moved between workers too often.
   */
  #takesBack(task: TaskRecord, workerId: string): boolean {
    if (this.#cluster.state.rules < 13 || !this.#repaired.has(workerId)) return false;
    if (this.#failures.get(task.task_id)?.lacking_memory.has(workerId)) return false;
    return task.attempts_spent + 1 < task.max_attempts && movesOf(task) < REPAIR_MOVES_MAX;
  }

  /**
   * Returns how much longer the pool may stay idle because a busy machine already has the task's key loaded
   * (docs/design/scheduling.md). The scheduler waits for that machine if its current proof is expected to
   * finish in less time than loading the key takes. The proof may overrun by the same amount, so we allow
   * twice the load time.
   */
  #sparedLoadMs(pool: Machine, { task_id, circuit }: OpenTask): number {
    const hasKey = (other: Machine): boolean =>
      other !== pool &&
      other.attempts.some(({ plan, state }) => plan.circuit === circuit && state !== "ready");
    return !this.#failures.has(task_id) && this.machines.some(hasKey) ? 2 * pool.loadMs(circuit) : 0;
  }

  /**
   * Returns whether a worker that has failed a task may leave it to a better candidate. This is allowed for
   * the last attempt, after running out of memory, and during the last round, but only until halfway to the
   * task's deadline.
   */
  #mayLeave(task: TaskRecord, workerId: string): boolean {
    const { now } = this.#agenda;
    const failures = this.#failures.get(task.task_id);
    const own = failures?.workers.get(workerId);
    if (failures === undefined || own === undefined) return false;
    const { deadline = Number.POSITIVE_INFINITY, attempts, circuit } = task;
    if (now > ((attempts.at(-1)?.ended_at ?? now) + deadline) / 2) return false;
    const needsBetter =
      task.attempts_spent + 1 === task.max_attempts || failures.lacking_memory.has(workerId);
    const isOverdue = now >= failures.first_at + this.#scenario.fault_wait_ms;
    const couldDoBetter = (other: string): boolean =>
      (needsBetter && !failures.unable.has(other)) ||
      (isOverdue && (failures.workers.get(other)?.broke_at ?? 0) < own.at);
    const isRival = (other: WorkerRecord): boolean =>
      other.worker_id !== workerId && other.state !== "dead" && other.circuits.includes(circuit);
    const rivals = [...this.#cluster.state.workerRecords()].filter(isRival);
    return rivals.some((other) => couldDoBetter(other.worker_id));
  }

  /** Runs the final checks at the end of a run, and counts the tasks by outcome. */
  conclude(tasks: Iterable<readonly [plan: TaskPlan, task: TaskRecord]>): OutcomeCounts {
    const ends: OutcomeCounts = {
      completed: 0,
      unprovable: 0,
      wronged: 0,
      expired: 0,
      "lost-workers": 0,
      "failed-parent": 0,
      open: 0,
    };
    const wronged: TaskRecord[] = [];
    for (const [plan, task] of tasks) {
      const end = this.#endOf(plan, task);
      ends[end]++;
      if (end === "wronged") wronged.push(task);
      if (task.attempts.some(({ outcome, phase }) => outcome === "timed-out" && phase !== undefined))
        this.#violated(
          "prefetches",
          `${task.task_id} timed out, although its proof is shorter than the limit`,
        );
    }
    for (const [circuit, lost = []] of Object.entries(Object.groupBy(wronged, (task) => task.circuit))) {
      const breakages = breakagesOf(this.#scenario, circuit);
      if (lost.length > WRONGED_PER_BREAKAGE * breakages)
        this.#violated(
          "completes",
          `${lost.length} tasks failed through ${breakages} breakages: ${lost[0]?.task_id} is failed: ${lost[0]?.error}`,
        );
    }
    return ends;
  }

  #endOf(plan: TaskPlan, task: TaskRecord): keyof OutcomeCounts {
    const { task_id, status, attempts, error, deadline, completed_at = 0 } = task;
    // Every task without a flaw is provable, because the first machine is large and is repaired within
    // `fault_wait_ms`.
    const provable = plan.flaw === undefined;
    if (status === "completed") return "completed";
    if (!hasEnded(status)) {
      if (provable || this.#scenario.until === undefined)
        this.#violated(provable ? "completes" : "ends", `${task_id} is still ${status}`);
      return "open";
    }
    if (task.failed_parent !== undefined) return "failed-parent";
    if (status === "expired") {
      if (deadline === undefined || completed_at < deadline)
        this.#violated("expires", `${task_id} has expired early`);
      return "expired";
    }
    if (error?.startsWith("given up")) {
      const vanished = attempts.filter(({ lease_id }) => this.#interrupted.has(lease_id)).length;
      if (vanished < LOSSES_MAX) this.#violated("loses", `${task_id} was given up after ${vanished} losses`);
      return "lost-workers";
    }
    if (provable && error?.startsWith("no-capable-worker"))
      this.#violated("completes", `${task_id} is failed, although a machine could prove it: ${error}`);
    return provable ? "wronged" : "unprovable";
  }

  #violated(invariant: Violation["invariant"], text: string): void {
    this.violations.push({
      invariant,
      text: `at ${Math.round((this.#agenda.now - START) / 1_000)} s: ${text}`,
    });
  }
}

/**
 * Handles workers' requests for tasks ("pulls"). If a task is available, we propose a grant. Otherwise the
 * pull waits in the leader's memory, which costs no log entry.
 */

import { type Declined, newNonce, type Pull } from "../../protocol/rpc.ts";
import type { Raft } from "../../raft/index.ts";
import { GRANT_BYTES } from "../../state-machine/apply/grant.ts";
import type { Command } from "../../state-machine/commands.ts";
import { commandOf, type StateMachine, type WorkerRecord } from "../../state-machine/index.ts";
import type { Applier } from "../consensus/apply.ts";
import type { ProposeResponse } from "../consensus/proposal-queue.ts";
import { type WaitingPull, WaitingPulls } from "./waiting-pulls.ts";

const PULLS_WAITING_MAX = 10_000;
/**
 * The maximum number of unsuccessful offers per circuit. After this many workers turn out to be unable to
 * take its tasks, we stop trying until the next event.
 */
const FAILED_OFFERS_MAX = 16;

export interface PullsOptions {
  /** The leader's term. */
  readonly term: number;
  /**
   * Provides the log time, which determines whether a task is due. It may be ahead of this replica's clock.
   */
  readonly raft: Pick<Raft<Command>, "entryTime">;
  readonly applier: Pick<Applier, "stateMachine" | "index">;
  readonly propose: (command: Command) => Promise<ProposeResponse>;
  /** Triggers a new engine event, which calls {@link Pulls.offerAll}. */
  readonly wake: () => void;
}

export class Pulls {
  readonly #options: PullsOptions;
  readonly #waiting = new WaitingPulls();
  /** Workers with waiting pulls whose record or leases have changed. */
  #changed = new Set<string>();
  /** The number of grants that have been proposed but not yet applied. */
  #granting = 0;
  /**
   * An upper bound on the size of the inputs that in-flight grants will load. Grants that don't fit wait in
   * `#deferred`.
   */
  #grantingBytes = 0;
  readonly #deferred: (() => void)[] = [];
  /** The number of tasks of each circuit that the proposed grants may take. */
  readonly #reserved = new Map<string, number>();
  #closedWith: Declined | undefined;
  /** The state machine whose worker changes we are subscribed to. */
  #watched: StateMachine | undefined;
  #unwatch: (() => void) | undefined;

  constructor(options: PullsOptions) {
    this.#options = options;
  }

  get #stateMachine(): StateMachine {
    return this.#options.applier.stateMachine;
  }

  get busy(): boolean {
    return this.#waiting.size > 0 || this.#granting > 0;
  }

  /** The next time at which a pull times out, or a task becomes due while a worker is waiting. */
  get nextDue(): number | undefined {
    const { firstDeadline, circuits } = this.#waiting;
    const task = circuits.length > 0 ? this.#stateMachine.nextDue : undefined;
    return firstDeadline === undefined || task === undefined ? firstDeadline : Math.min(firstDeadline, task);
  }

  pull(pull: Pull, now: number): Promise<ProposeResponse> {
    const waitMs = this.#waiting.size < PULLS_WAITING_MAX ? pull.wait_ms : 0;
    return new Promise((response) => this.#offer({ pull, until: now + waitMs, answer: response }, now));
  }

  /**
   * Grants tasks to waiting pulls, and responds to those that have timed out. Call it after entries are
   * applied or time passes.
   */
  offerAll(now: number): void {
    if (this.#waiting.size === 0) return;
    this.#watchWorkers();
    for (const waiting of this.#waiting.takeExpired(now)) this.#offer(waiting, now);
    const changed = this.#changed;
    this.#changed = new Set();
    for (const workerId of changed) this.#offerTo(workerId, now);
    for (const circuit of this.#waiting.circuits) this.#offerTasks(circuit, now);
  }

  close(response: Declined): void {
    this.#closedWith = response;
    this.#unwatch?.();
    for (const waiting of this.#waiting.takeAll()) waiting.answer(response);
  }

  /** Subscribes to worker changes, and resubscribes if the state machine has been rebuilt. */
  #watchWorkers(): void {
    const stateMachine = this.#stateMachine;
    if (stateMachine === this.#watched) return;
    this.#watched = stateMachine;
    this.#unwatch = stateMachine.watchWorkers((workerId) => this.#markChanged(workerId));
    for (const workerId of this.#waiting.workers) this.#markChanged(workerId);
  }

  #markChanged(workerId: string): void {
    if (this.#waiting.of(workerId).length > 0) this.#changed.add(workerId);
  }

  /** Offers a circuit's due tasks to waiting workers, until all of the tasks are reserved. */
  #offerTasks(circuit: string, now: number): void {
    if (this.#allReserved(circuit)) return;
    const cheapest = this.#waiting.cheapestFor(circuit);
    // Every event tries the same lowest-cost workers first. If too many of them can't take a task, fall back
    // to round-robin order so that the others aren't starved.
    if (cheapest === undefined || !this.#offerAmong(cheapest, circuit, now))
      this.#offerAmong(this.#waiting.workersFor(circuit), circuit, now);
  }

  /** Offers tasks to these workers in turn. Returns false if it gave up before it had tried all of them. */
  #offerAmong(workers: Iterable<string>, circuit: string, now: number): boolean {
    let failedOffers = 0;
    let first: string | undefined;
    for (const workerId of workers) {
      // A worker that keeps waiting moves to the end of the list, so stop once we have wrapped around.
      if (workerId === first || this.#allReserved(circuit)) return true;
      if (failedOffers === FAILED_OFFERS_MAX) return false;
      if (this.#offerTo(workerId, now)) continue;
      first ??= workerId;
      failedOffers++;
    }
    return true;
  }

  /**
   * Offers tasks to a worker's newest pull, because it may have abandoned the older ones. Returns false if
   * the pull keeps waiting.
   */
  #offerTo(workerId: string, now: number): boolean {
    const newest = this.#waiting.of(workerId).at(-1);
    return newest === undefined || this.#offer(newest, now);
  }

  /** Responds to a pull, or proposes a grant for it. Returns false if it has to keep waiting. */
  #offer(waiting: WaitingPull, now: number): boolean {
    const { worker_id, boot_id, max, change_ms } = waiting.pull;
    const stateMachine = this.#stateMachine;
    const grantable = stateMachine.grantable(
      worker_id,
      boot_id,
      max,
      this.#options.raft.entryTime,
      change_ms,
    );
    const worker = stateMachine.workerRecord(worker_id);
    const circuits = worker?.circuits ?? [];
    const nothing = grantable === "no-task" || grantable === "no-slot";
    // Also keep waiting if in-flight grants have already reserved all the tasks that this worker could take.
    const wait =
      nothing || (grantable === "yes" && circuits.every((circuit) => this.#allReserved(circuit, worker)));
    if (wait && now < waiting.until) {
      this.#wait(waiting, grantable === "no-slot" ? [] : circuits);
      return false;
    }
    this.#waiting.remove(waiting);
    if (nothing) waiting.answer(this.#noTask());
    else void this.#grant(waiting, circuits, now);
    return true;
  }

  /**
   * Parks a pull until a task is available.
   *
   * @param circuits The circuits whose tasks the worker can accept right now.
   */
  #wait(waiting: WaitingPull, circuits: readonly string[]): void {
    const { worker_id } = waiting.pull;
    this.#waiting.add(waiting);
    this.#waiting.setCircuits(worker_id, circuits);
    const slots = this.#stateMachine.workerRecord(worker_id)?.max_concurrent_tasks ?? 1;
    const [oldest, ...newer] = this.#waiting.of(worker_id);
    if (oldest === undefined || newer.length < slots) return;
    this.#waiting.remove(oldest);
    oldest.answer(this.#noTask());
  }

  async #grant(waiting: WaitingPull, circuits: readonly string[], now: number): Promise<void> {
    const { pull, until } = waiting;
    const { command_id, worker_id, boot_id, max, change_ms } = pull;
    // Stop offering tasks to this worker until the grant is applied, or its other pulls would compete for the
    // same slot.
    this.#waiting.setCircuits(worker_id, []);
    this.#reserve(circuits, max);
    // Even a pull that will be rejected goes through the log, because only applying it can confirm that the
    // worker is unknown.
    const response = await this.#proposeWithinMemory(
      max,
      commandOf(
        { type: "grant-leases", worker_id, boot_id, max, nonce: newNonce(), ...(change_ms && { change_ms }) },
        command_id,
      ),
    );
    this.#reserve(circuits, -max);
    const empty =
      response.type === "applied" &&
      response.outcome.type === "granted" &&
      response.outcome.leases.length === 0;
    if (!empty || until <= now) waiting.answer(response);
    else if (this.#closedWith !== undefined) waiting.answer(this.#closedWith);
    // Another worker got the task, so keep waiting. Use a new command ID, because the old one would replay
    // the empty result.
    else this.#wait({ ...waiting, pull: { ...pull, command_id: crypto.randomUUID() } }, []);
    this.#markChanged(worker_id);
    if (this.#waiting.size > 0) this.#options.wake();
  }

  /**
   * Proposes a grant once there is enough memory for it. All grants in a batch load their inputs at the same
   * time, so large ones have to be serialized.
   */
  async #proposeWithinMemory(tasks: number, grant: Command): Promise<ProposeResponse> {
    const deferred = this.isFull;
    while (this.isFull) await new Promise<void>((resume) => this.#deferred.push(resume));
    if (this.#closedWith !== undefined) return this.#closedWith;
    const response = this.withMemoryFor(tasks, this.#options.propose(grant));
    if (deferred) this.#options.wake();
    return response;
  }

  /** Whether in-flight grants have used up the memory budget for inputs. */
  get isFull(): boolean {
    return this.#grantingBytes >= GRANT_BYTES;
  }

  /** Reserves memory for the inputs of `tasks` tasks until the command that grants them completes. */
  async withMemoryFor(tasks: number, proposed: Promise<ProposeResponse>): Promise<ProposeResponse> {
    const bytes = Math.min(GRANT_BYTES, tasks * this.#stateMachine.inputBytesMax);
    this.#grantingBytes += bytes;
    const response = await proposed;
    this.#grantingBytes -= bytes;
    for (const resume of this.#deferred.splice(0)) resume();
    return response;
  }

  #allReserved(circuit: string, worker?: WorkerRecord): boolean {
    const due = this.#stateMachine.dueTasks(circuit, this.#options.raft.entryTime, worker);
    return due <= (this.#reserved.get(circuit) ?? 0);
  }

  /** Reserves tasks for an in-flight grant. Pass a negative count to release them. */
  #reserve(circuits: readonly string[], tasks: number): void {
    this.#granting += Math.sign(tasks);
    for (const circuit of circuits) {
      const reserved = (this.#reserved.get(circuit) ?? 0) + tasks;
      if (reserved === 0) this.#reserved.delete(circuit);
      else this.#reserved.set(circuit, reserved);
    }
  }

  #noTask(): ProposeResponse {
    const { applier, term } = this.#options;
    const outcome = { type: "granted", leases: [] } as const;
    return { type: "applied", index: applier.index, term, outcome, replayed: false };
  }
}

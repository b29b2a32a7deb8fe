/**
 * Stores the pulls that are waiting for a task, grouped by worker. Workers with a free slot are also indexed
 * by circuit, so that a new task is offered only to those that could accept it.
 */

import type { Pull } from "../../protocol/rpc.ts";
import { Deadlines } from "../../state-machine/scheduling/deadlines.ts";
import type { ProposeResponse } from "../consensus/proposal-queue.ts";

export interface WaitingPull {
  readonly pull: Pull;
  readonly until: number;
  readonly answer: (response: ProposeResponse) => void;
}

interface WaitingWorker {
  /** The worker's pulls, oldest first. */
  pulls: readonly WaitingPull[];
  /** The circuits whose tasks the worker can accept right now. */
  circuits: readonly string[];
}

export class WaitingPulls {
  readonly #workers = new Map<string, WaitingWorker>();
  /** The available workers for each circuit, starting with the one that was least recently offered a task. */
  readonly #byCircuit = new Map<string, Set<string>>();
  /** The earliest pull timeout for each worker. */
  readonly #deadlines = new Deadlines();
  #size = 0;
  /** The number of workers whose latest pull includes circuit switching costs (`change_ms`). */
  #workersWithCosts = 0;

  get size(): number {
    return this.#size;
  }

  /** The earliest time at which any pull times out. */
  get firstDeadline(): number | undefined {
    return this.#deadlines.first?.at;
  }

  get workers(): Iterable<string> {
    return this.#workers.keys();
  }

  /** The circuits that have at least one available worker. */
  get circuits(): readonly string[] {
    return [...this.#byCircuit.keys()];
  }

  /**
   * Returns the workers available for a circuit, starting with the one that was least recently offered a
   * task.
   */
  workersFor(circuit: string): Iterable<string> {
    return this.#byCircuit.get(circuit) ?? [];
  }

  /**
   * Returns the workers available for a circuit, sorted by switching cost, so that those that already have
   * its key and files come first. Returns undefined if no worker reports costs.
   */
  cheapestFor(circuit: string): Iterable<string> | undefined {
    if (this.#workersWithCosts === 0) return undefined;
    const costOf = (workerId: string): number => this.of(workerId).at(-1)?.pull.change_ms?.[circuit] ?? 0;
    return [...this.workersFor(circuit)].sort((a, b) => costOf(a) - costOf(b));
  }

  /** Returns a worker's pulls, oldest first. */
  of(workerId: string): readonly WaitingPull[] {
    return this.#workers.get(workerId)?.pulls ?? [];
  }

  add(waiting: WaitingPull): void {
    const { worker_id } = waiting.pull;
    const pulls = this.of(worker_id);
    if (!pulls.includes(waiting)) this.#set(worker_id, [...pulls, waiting]);
  }

  remove(waiting: WaitingPull): void {
    const { worker_id } = waiting.pull;
    const pulls = this.of(worker_id);
    if (pulls.includes(waiting))
      this.#set(
        worker_id,
        pulls.filter((other) => other !== waiting),
      );
  }

  /** Sets the circuits whose tasks a worker can accept, and moves it to the back of their queues. */
  setCircuits(workerId: string, circuits: readonly string[]): void {
    const worker = this.#workers.get(workerId);
    if (worker === undefined) return;
    for (const circuit of worker.circuits) {
      const workers = this.#byCircuit.get(circuit);
      workers?.delete(workerId);
      if (workers?.size === 0) this.#byCircuit.delete(circuit);
    }
    for (const circuit of circuits) {
      const workers = this.#byCircuit.get(circuit);
      if (workers === undefined) this.#byCircuit.set(circuit, new Set([workerId]));
      else workers.add(workerId);
    }
    worker.circuits = circuits;
  }

  /** Removes and returns the pulls that have timed out. */
  takeExpired(now: number): readonly WaitingPull[] {
    const ended = this.#deadlines.overdue(now).flatMap((workerId) => this.of(workerId));
    const taken = ended.filter(({ until }) => until <= now);
    for (const waiting of taken) this.remove(waiting);
    return taken;
  }

  takeAll(): readonly WaitingPull[] {
    const all = [...this.#workers.values()].flatMap(({ pulls }) => pulls);
    for (const workerId of [...this.workers]) this.#set(workerId, []);
    return all;
  }

  #set(workerId: string, pulls: readonly WaitingPull[]): void {
    this.#size += pulls.length - this.of(workerId).length;
    const hasCosts = (some: readonly WaitingPull[]): number =>
      Number(some.at(-1)?.pull.change_ms !== undefined);
    this.#workersWithCosts += hasCosts(pulls) - hasCosts(this.of(workerId));
    const worker = this.#workers.get(workerId);
    if (pulls.length === 0) {
      this.setCircuits(workerId, []);
      this.#workers.delete(workerId);
      this.#deadlines.remove(workerId);
      return;
    }
    if (worker === undefined) this.#workers.set(workerId, { pulls, circuits: [] });
    else worker.pulls = pulls;
    this.#deadlines.add(workerId, Math.min(...pulls.map(({ until }) => until)));
  }
}

/**
 * Stores the pulls that are waiting for a task, grouped by worker. Workers with a free slot are also indexed
 * by circuit, so that a new task is offered only to those that could accept it.
 */

import type { Pull } from "../../protocol/rpc.ts";
import { Deadlines } from "../../state-machine/scheduling/deadlines.ts";
import type { ProposeAnswer } from "../consensus/proposal-queue.ts";

export interface WaitingPull {
  readonly pull: Pull;
  readonly until: number;
  readonly answer: (answer: ProposeAnswer) => void;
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
  readonly #by_circuit = new Map<string, Set<string>>();
  /** When the first pull of each worker times out. */
  readonly #ends = new Deadlines();
  #size = 0;
  /** The number of workers whose latest pull includes circuit switching costs (`change_ms`). */
  #stating_costs = 0;

  get size(): number {
    return this.#size;
  }

  /** When the first pull times out. */
  get firstEnd(): number | undefined {
    return this.#ends.first?.at;
  }

  get workers(): Iterable<string> {
    return this.#workers.keys();
  }

  /** The circuits that have at least one available worker. */
  get circuits(): readonly string[] {
    return [...this.#by_circuit.keys()];
  }

  /**
   * Returns the workers available for a circuit, starting with the one that was least recently offered a
   * task.
   */
  workersFor(circuit: string): Iterable<string> {
    return this.#by_circuit.get(circuit) ?? [];
  }

  /**
   * Returns the workers available for a circuit, sorted by switching cost, so that those that already have
   * its key and files come first. Returns undefined if no worker reports costs.
   */
  cheapestFor(circuit: string): Iterable<string> | undefined {
    if (this.#stating_costs === 0) return undefined;
    const costOf = (worker_id: string): number => this.of(worker_id).at(-1)?.pull.change_ms?.[circuit] ?? 0;
    return [...this.workersFor(circuit)].sort((a, b) => costOf(a) - costOf(b));
  }

  /** Returns a worker's pulls, oldest first. */
  of(worker_id: string): readonly WaitingPull[] {
    return this.#workers.get(worker_id)?.pulls ?? [];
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
  setCircuits(worker_id: string, circuits: readonly string[]): void {
    const worker = this.#workers.get(worker_id);
    if (worker === undefined) return;
    for (const circuit of worker.circuits) {
      const workers = this.#by_circuit.get(circuit);
      workers?.delete(worker_id);
      if (workers?.size === 0) this.#by_circuit.delete(circuit);
    }
    for (const circuit of circuits) {
      const workers = this.#by_circuit.get(circuit);
      if (workers === undefined) this.#by_circuit.set(circuit, new Set([worker_id]));
      else workers.add(worker_id);
    }
    worker.circuits = circuits;
  }

  /** Removes and returns the pulls that have timed out. */
  takeEnded(now: number): readonly WaitingPull[] {
    const ended = this.#ends.overdue(now).flatMap((worker_id) => this.of(worker_id));
    const taken = ended.filter(({ until }) => until <= now);
    for (const waiting of taken) this.remove(waiting);
    return taken;
  }

  takeAll(): readonly WaitingPull[] {
    const all = [...this.#workers.values()].flatMap(({ pulls }) => pulls);
    for (const worker_id of [...this.workers]) this.#set(worker_id, []);
    return all;
  }

  #set(worker_id: string, pulls: readonly WaitingPull[]): void {
    this.#size += pulls.length - this.of(worker_id).length;
    const states = (some: readonly WaitingPull[]): number =>
      Number(some.at(-1)?.pull.change_ms !== undefined);
    this.#stating_costs += states(pulls) - states(this.of(worker_id));
    const worker = this.#workers.get(worker_id);
    if (pulls.length === 0) {
      this.setCircuits(worker_id, []);
      this.#workers.delete(worker_id);
      this.#ends.remove(worker_id);
      return;
    }
    if (worker === undefined) this.#workers.set(worker_id, { pulls, circuits: [] });
    else worker.pulls = pulls;
    this.#ends.add(worker_id, Math.min(...pulls.map(({ until }) => until)));
  }
}

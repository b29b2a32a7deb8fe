/**
 * Finds the candidates for a grant: the first queued task in each circuit that a given worker can take right
 * now.
 */

import { firstByRules8 } from "../legacy/reserved-retries.ts";
import type { Instant, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { doubtedFor } from "../scheduling/avoidance.ts";
import type { Waiting } from "../scheduling/task-queue.ts";
import type { State } from "../state/state.ts";
import { LEASED_STATEMENT_BYTES, statementBytes } from "../state/statement-bytes.ts";

/**
 * The maximum number of expired tasks to skip while looking for a candidate. The next `advance-tasks` command
 * removes them from the queue.
 */
const EXPIRED_MAX = 500;

export interface Candidate {
  readonly circuit: string;
  readonly priority: number;
  readonly entry: Waiting;
  readonly task: TaskRecord;
}

/**
 * A worker's candidates, at most one per circuit. The constructor pops them from the queue, so call `restore`
 * afterward to put back those that weren't granted.
 */
export class Candidates {
  readonly #state: State;
  readonly #worker: WorkerRecord;
  readonly #now: Instant;
  readonly #byCircuit = new Map<string, Candidate>();
  readonly #skipped: Waiting[] = [];
  #doubted: ReturnType<typeof doubtedFor>;

  constructor(state: State, worker: WorkerRecord, now: Instant, circuits = worker.circuits) {
    this.#state = state;
    this.#worker = worker;
    this.#now = now;
    this.#doubted = doubtedFor(worker, now);
    for (const circuit of circuits) if (!this.#byCircuit.has(circuit)) this.#fill(circuit);
  }

  /**
   * Returns the eligible candidates. Depending on the worker, doubted tasks (those that have failed twice)
   * may be withheld, or offered only if there is nothing else.
   *
   * @param mayTake A filter, applied before deciding whether to offer doubted tasks.
   */
  all(mayTake: (candidate: Candidate) => boolean = () => true): readonly Candidate[] {
    const isFull = this.#state.tasks.leased_statement_bytes >= LEASED_STATEMENT_BYTES;
    const all = [...this.#byCircuit.values()].filter(
      (one) => (!isFull || statementBytes(one.task) === 0) && mayTake(one),
    );
    if (this.#doubted === "in-order") return all;
    const undoubted = all.filter(({ entry }) => !entry.doubted);
    return this.#doubted === "last" && undoubted.length === 0 ? all : undoubted;
  }

  /** Returns the first candidate in queue order, ignoring fair sharing between circuits. */
  first(): Candidate | undefined {
    return this.all().reduce<Candidate | undefined>(
      (first, candidate) => (first === undefined || this.before(candidate, first) ? candidate : first),
      undefined,
    );
  }

  readonly before = (a: Candidate, b: Candidate): boolean => this.#state.tasks.queue.before(a.entry, b.entry);

  /** Marks the candidate as granted, and replaces it with the next task of its circuit. */
  take({ circuit, entry }: Candidate): void {
    this.#state.tasks.queue.served(entry);
    // A worker that is paused after repeated failures receives only one doubted task per cooldown.
    if (entry.doubted && this.#worker.paused_until !== undefined) this.#doubted = "withheld";
    this.#byCircuit.delete(circuit);
    this.#fill(circuit);
  }

  /** Puts the remaining candidates back into the queue. */
  restore(): void {
    const { queue } = this.#state.tasks;
    for (const { entry } of this.#byCircuit.values()) queue.restore(entry, this.#now);
    for (const entry of this.#skipped) queue.restore(entry, this.#now);
  }

  #fill(circuit: string): void {
    const state = this.#state;
    const entry =
      state.rules >= RULE.avoidsWorkers
        ? this.#first(circuit)
        : firstByRules8(state, this.#worker, circuit, this.#now, this.#skipped);
    if (entry === undefined) return;
    const { priority, task_id } = entry;
    this.#byCircuit.set(circuit, { circuit, priority, entry, task: state.requireTask(task_id) });
  }

  #first(circuit: string): Waiting | undefined {
    const pop = (doubted: boolean) => this.#state.tasks.queue.pop(circuit, this.#now, this.#worker, doubted);
    for (let expired = 0; expired < EXPIRED_MAX; expired++) {
      const entry = pop(this.#doubted === "in-order") ?? (this.#doubted === "last" ? pop(true) : undefined);
      if (entry?.deadline === undefined || entry.deadline > this.#now) return entry;
      this.#skipped.push(entry);
    }
    return undefined;
  }
}

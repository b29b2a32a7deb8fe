/** Counts for metrics and health. Each getter computes its value from the current state. */
import { absentPools, byPool, slotUse } from "../pools.ts";
import type { Counts } from "../views.ts";
import type { State } from "./state.ts";

export class StateCounts implements Counts {
  readonly #state: State;

  constructor(state: State) {
    this.#state = state;
  }

  get tasks(): Counts["tasks"] {
    return this.#state.tasks.by_status;
  }

  get workers(): Counts["workers"] {
    return this.#state.capacity.workers;
  }

  get capacity(): Counts["capacity"] {
    return this.#state.capacity.slots;
  }

  get fleet(): Counts["fleet"] {
    const { workers, capacity } = this.#state;
    const fleet = { pools: 0, slots: 0, busy: 0 };
    const pools = [...byPool([...workers.all()]).values()];
    for (const pool of pools) {
      if (pool.some(({ state }) => state === "active")) fleet.pools++;
      for (const worker of pool.filter(({ state }) => state !== "dead")) {
        const { busy, slots } = slotUse(worker, capacity.leases(worker.worker_id).size);
        fleet.slots += slots;
        fleet.busy += busy;
      }
    }
    return { ...fleet, ...absentPools(pools) };
  }

  get backlog(): Counts["backlog"] {
    return this.#state.tasks.backlog;
  }

  get circuits(): Counts["circuits"] {
    const { tasks, capacity, workers } = this.#state;
    const waiting = tasks.queue.by_circuit;
    const { leased } = tasks;
    const { provers, slots_by_circuit: slots } = capacity;
    const names = new Set([waiting, leased, provers].flatMap((tally) => tally.names));
    const { paused } = tasks.queue;
    for (const name of paused) names.add(name);
    return Array.from(names, (name) => {
      const { unmatched } = tasks.queue.matching(name, workers.all());
      return {
        name,
        waiting: waiting.get(name),
        leased: leased.get(name),
        provers: provers.get(name),
        slots: slots.get(name),
        ...(paused.has(name) ? { paused: true } : {}),
        ...(unmatched === 0 ? {} : { unmatched }),
      };
    });
  }

  get tasks_assigned(): Counts["tasks_assigned"] {
    return this.#state.workers.granted;
  }

  get tasks_assigned_before(): number {
    return this.#state.workers.granted_before;
  }

  get assignments_failed(): number {
    return this.#state.assignments_failed;
  }

  get commands_refused(): number {
    return this.#state.commands_refused;
  }

  get entries_failed(): number {
    return this.#state.entries_failed;
  }
}

/** What the leader needs to know of leases beyond their records. */
import { takesResult } from "../apply/leases.ts";
import type { LeaseGrant, StartAdvice } from "../outcomes.ts";
import type { Instant, TaskRecord } from "../records.ts";
import type { Deadlines } from "../scheduling/deadlines.ts";
import type { State } from "../state/state.ts";
import type { LeaseView } from "../views.ts";
import { advised, startAdvice } from "./start-advice.ts";

export interface Running {
  /** When the circuit's oldest current attempt was granted, or began to prove. Absent: there is none. */
  readonly since?: Instant;
  /** Average of its recent proofs, without loads and failures; absent until there was one. */
  readonly usual_ms?: number | undefined;
}

export class LeaseQueries {
  readonly #state: State;

  constructor(state: State) {
    this.#state = state;
  }

  /** The current leases by the end of their task's `max_runtime_ms`. */
  get deadlines(): Pick<Deadlines, "overdue" | "isOverdue" | "nextAfter"> {
    return this.#state.tasks.deadlines;
  }

  /** Leases that came with an import and that no heartbeat has listed, by the time of the import. */
  get imported(): Pick<Deadlines, "first" | "overdue"> {
    return this.#state.tasks.imported;
  }

  /** Number of leased tasks that wait for the end of another proof. */
  prefetched(): number {
    return this.#state.tasks.prefetched.size;
  }

  advised(grants: readonly LeaseGrant[]): readonly LeaseGrant[] {
    return advised(this.#state, grants).map((grant) => {
      const { calculators } = this.#state.circuits.get(grant.circuit) ?? {};
      return calculators === undefined ? grant : { ...grant, calculators };
    });
  }

  startAdvice(unstarted: readonly LeaseView[]): (lease: LeaseView) => StartAdvice {
    return startAdvice(this.#state, unstarted);
  }

  limitOf(task: TaskRecord): number | undefined {
    return this.#state.limitOf(task);
  }

  takesResult(task: TaskRecord): boolean {
    return takesResult(this.#state, task);
  }

  /** Returns a function that is valid for one query. A task that waits behind another proof does not count as running. */
  running(): (circuit: string) => Running {
    const oldest = new Map<string, Instant>();
    for (const { task, attempt } of this.#state.leases()) {
      const { phase, granted_at, proving_at = granted_at } = attempt;
      if (phase !== "waiting")
        oldest.set(task.circuit, Math.min(proving_at, oldest.get(task.circuit) ?? proving_at));
    }
    return (circuit) => {
      const since = oldest.get(circuit);
      return { usual_ms: this.#state.runMs(circuit), ...(since !== undefined && { since }) };
    };
  }
}

/** Derived information about leases that the leader needs in addition to their records. */
import { takesResult } from "../apply/leases.ts";
import type { LeaseGrant, StartAdvice } from "../outcomes.ts";
import type { Instant, TaskRecord } from "../records.ts";
import type { Deadlines } from "../scheduling/deadlines.ts";
import type { State } from "../state/state.ts";
import type { LeaseView } from "../views.ts";
import { startAdvice, withStartAdvice } from "./start-advice.ts";
import { hasWasmAlternative } from "./wasm-alternatives.ts";

export interface Running {
  /**
   * When the circuit's oldest running attempt started. For an attempt that hasn't reported the start of its
   * proof, we use the grant time. Omitted if none is running.
   */
  readonly since?: Instant;
  /**
   * The circuit's average recent proving time, excluding key loads and failures. Undefined until its first
   * proof.
   */
  readonly usual_ms?: number | undefined;
}

export class LeaseQueries {
  readonly #state: State;

  constructor(state: State) {
    this.#state = state;
  }

  /** The current leases, ordered by when they exceed their task's `max_runtime_ms`. */
  get deadlines(): Pick<Deadlines, "overdue" | "isOverdue" | "nextAfter"> {
    return this.#state.tasks.deadlines;
  }

  /** Imported leases that no heartbeat has listed yet, ordered by import time. */
  get imported(): Pick<Deadlines, "first" | "overdue"> {
    return this.#state.tasks.imported;
  }

  /** Returns how many leased tasks are waiting for another proof to finish. */
  prefetched(): number {
    return this.#state.tasks.prefetched.size;
  }

  advised(grants: readonly LeaseGrant[]): readonly LeaseGrant[] {
    return withStartAdvice(this.#state, grants).map((grant) => {
      const circuit = this.#state.circuits.get(grant.circuit);
      if (circuit === undefined) return grant;
      const { calculators } = circuit;
      const hasProof = this.#state.runMs(grant.circuit) !== undefined;
      return { ...grant, ...(calculators && { calculators }), ...(hasProof && { proved_before: true }) };
    });
  }

  startAdvice(unstarted: readonly LeaseView[]): (lease: LeaseView) => StartAdvice {
    return startAdvice(this.#state, unstarted);
  }

  hasWasmAlternative(lease: LeaseView): boolean {
    return hasWasmAlternative(this.#state, lease);
  }

  limitOf(task: TaskRecord): number | undefined {
    return this.#state.limitOf(task);
  }

  takesResult(task: TaskRecord): boolean {
    return takesResult(this.#state, task);
  }

  /**
   * Returns a lookup of each circuit's running proofs, valid only for the current query. A task that is
   * waiting behind another proof doesn't count as running.
   */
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

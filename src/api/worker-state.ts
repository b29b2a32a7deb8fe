/** Reduces a worker's flags to the one state that the CLI and the dashboard show. */
import { slotUse } from "../state-machine/pools.ts";
import { isFlagged } from "./failing-worker.ts";
import type { WorkerView } from "./workers.ts";

/** A worker's display states, in order of precedence. They combine several fields from the API. */
export const proverStates = ["dead", "suspect", "draining", "failing", "paused", "active"] as const;
export type ProverState = (typeof proverStates)[number];

export function stateOf(worker: WorkerView): ProverState {
  const { state, draining, paused } = worker;
  if (state !== "active") return state;
  if (draining) return "draining";
  if (isFlagged(worker)) return "failing";
  return paused === undefined ? "active" : "paused";
}

/** Returns the healthiest state among a pool's workers, or "failing" if any of them is failing. */
export function poolState(workers: readonly WorkerView[]): ProverState {
  if (workers.some((worker) => stateOf(worker) === "failing")) return "failing";
  return proverStates.findLast((state) => workers.some((worker) => stateOf(worker) === state)) ?? "dead";
}

/** Formats the workers' combined slot usage, such as `1 of 4 busy`. */
export function busyText(workers: readonly WorkerView[]): string {
  const uses = workers.map((worker) => slotUse(worker, worker.leases.length));
  const total = (field: "busy" | "slots"): number => uses.reduce((sum, use) => sum + use[field], 0);
  return `${total("busy")} of ${total("slots")} busy`;
}

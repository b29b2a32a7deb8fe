/**
 * Decisions about long-running programs, as pure functions: when to restart one, and what switching circuits
 * costs.
 */
import type { FailureCause } from "../../src/state-machine/records.ts";

const ERRORS_UNTIL_RESTART = 3;

/**
 * Whether to restart a long-running prover process after an error, because its state may be broken. A single
 * error can kill a GPU context, which then fails all later proofs.
 */
export function needsRestart(cause: FailureCause, errorsInARow: number, hasGpu: boolean): boolean {
  return cause === "machine" || (hasGpu && cause === "task") || errorsInARow >= ERRORS_UNTIL_RESTART;
}

/**
 * How long a circuit takes to prove. `first_ms` includes loading the proving key, and `later_ms` is measured
 * with the key already loaded.
 */
export interface Timings {
  readonly first_ms?: number;
  readonly later_ms?: number;
}

/**
 * Estimates how long it would take to load the proving key of each circuit that isn't loaded. Returns
 * undefined if no proof has been timed yet.
 *
 * The estimate is the duration of the first proof minus that of a later one. Until we have timed a later one,
 * the entire first proof counts as loading. A circuit that has never been proved gets the highest estimate.
 *
 * @param recent The loaded circuits, followed by the circuits of the queued leases. The last `slots` distinct
 *   ones count as loaded.
 */
export function changeCosts(
  timings: ReadonlyMap<string, Timings>,
  recent: readonly string[],
  slots: number,
): Record<string, number> | undefined {
  const measured = new Map<string, number>();
  for (const [circuit, { first_ms, later_ms = 0 }] of timings)
    if (first_ms !== undefined) measured.set(circuit, Math.max(0, Math.round(first_ms - later_ms)));
  if (measured.size === 0) return undefined;
  const loaded = [...new Set(recent.toReversed())].slice(0, slots);
  const others = [...timings.keys()].filter((circuit) => !loaded.includes(circuit));
  const highest = Math.max(...measured.values());
  return Object.fromEntries(others.map((circuit) => [circuit, measured.get(circuit) ?? highest]));
}

/** Formats the results of a mutation run: a line for each fault. */
import type { Attempt, Finding } from "./attempts.ts";
import type { Mutation } from "./mutation.ts";

export interface Row {
  readonly mutation: Mutation;
  readonly attempt: Attempt;
  readonly seconds: number;
  /** The result of the simulation, if it ran. */
  readonly finding?: Finding;
}

/**
 * Formats the seed that violated an invariant. Returns `–` if none did, or `!` if the run crashed or timed
 * out.
 */
function seedOf({ seed, invariant }: Finding): string {
  if (seed !== undefined) return `${seed}`;
  return invariant === undefined ? "–" : "!";
}

export function lineOf({ mutation, attempt, seconds, finding }: Row): string {
  const traps = mutation.traps?.join(" ") || "–";
  const outcome = attempt.type === "failed" ? `${attempt.type}: ${attempt.why}` : attempt.type;
  return [
    outcome.padEnd(8),
    mutation.id.padEnd(30),
    traps.padEnd(6),
    `${seconds.toFixed(1)} s`.padStart(7),
    finding === undefined ? "" : seedOf(finding).padStart(5),
    mutation.fault,
  ].join("  ");
}

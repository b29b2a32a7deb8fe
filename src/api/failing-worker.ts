/** Messages that the CLI and the dashboard show for a worker that appears to be broken. */
import { FAILING_THRESHOLD } from "../state-machine/records.ts";
import { headline } from "./headline.ts";
import type { WorkerView } from "./workers.ts";

type Failing = NonNullable<WorkerView["failing"]>;

/**
 * Whether to display the worker's state as failing. A single machine fault isn't enough, and only produces a
 * note below the state.
 */
export function isFlagged({ failing, state }: Pick<WorkerView, "failing" | "state">): boolean {
  return (
    state !== "dead" && failing !== undefined && failing.failures >= FAILING_THRESHOLD && !failing.blames
  );
}

export function failingText(failing: Failing): string {
  const { failures, final_errors, error, blames } = failing;
  const attempts = failures === 1 ? "Its last attempt" : `Its last ${failures} attempts`;
  const effect =
    final_errors === undefined
      ? "Tasks that no other worker can prove will wait until it is fixed."
      : `${final_errors} of these tasks failed permanently. If their inputs are valid, fix the worker and retry them.`;
  const last = error === undefined ? "" : ` Last error: ${headline(error)}`;
  const cause = blames === "input" ? "a task's input" : "a circuit's files";
  if (blames) return `${attempts} failed, most recently because of ${cause}.${last}`;
  return `${attempts} failed. ${effect}${last}`;
}

/** Returns the text to show instead of the estimated time remaining while tasks wait for a broken worker. */
export function repairText({ error }: { readonly error?: string | undefined }): string {
  return error ? `waiting for a worker to be fixed: ${headline(error)}` : "waiting for a worker to be fixed";
}

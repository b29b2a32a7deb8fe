/** Messages that the CLI and the dashboard show for a worker that appears to be broken. */
import { isInvalidInput } from "../state-machine/queries/prover-messages.ts";
import { FAILING_THRESHOLD } from "../state-machine/records.ts";
import { headline } from "./headline.ts";
import type { WorkerView } from "./workers.ts";

type Failing = NonNullable<WorkerView["failing"]>;

/**
 * Returns what the last error blames, if that isn't the machine. A pool only reports a mismatch after ruling out
 * a problem with its own machine.
 */
function otherCause({ failures, final_errors = 0, error = "" }: Failing): string | undefined {
  if (/^(wasm-mismatch|mismatch-deferred):/.test(error)) return "a circuit's files";
  const isInput = isInvalidInput(error) && failures - final_errors < FAILING_THRESHOLD;
  return isInput ? "a task's input" : undefined;
}

/**
 * Whether to display the worker's state as failing. A single machine fault isn't enough, and only produces a
 * note below the state.
 */
export function isFlagged({ failing, state }: Pick<WorkerView, "failing" | "state">): boolean {
  return (
    state !== "dead" && failing !== undefined && failing.failures >= FAILING_THRESHOLD && !otherCause(failing)
  );
}

export function failingText(failing: Failing): string {
  const { failures, final_errors, error } = failing;
  const attempts = failures === 1 ? "Its last attempt" : `Its last ${failures} attempts`;
  const effect =
    final_errors === undefined
      ? "Tasks that no other worker can prove will wait until it is fixed."
      : `${final_errors} of these tasks failed permanently. If their inputs are valid, fix the worker and retry them.`;
  const last = error === undefined ? "" : ` Last error: ${headline(error)}`;
  const cause = otherCause(failing);
  if (cause !== undefined) return `${attempts} failed, most recently because of ${cause}.${last}`;
  return `${attempts} failed. ${effect}${last}`;
}

/** Returns the text to show instead of the estimated time remaining while tasks wait for a broken worker. */
export function repairText({ error }: { readonly error?: string | undefined }): string {
  return error ? `waiting for a worker to be fixed: ${headline(error)}` : "waiting for a worker to be fixed";
}

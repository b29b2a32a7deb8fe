/** Messages that the CLI and the dashboard show for a worker that appears to be broken. */
import { FAILING_THRESHOLD } from "../state-machine/records.ts";
import { headline } from "./headline.ts";
import type { WorkerView } from "./workers.ts";

/**
 * Whether the error blames the circuit's files. A pool only reports these codes after ruling out a problem with
 * its own machine.
 */
const isMismatch = (error = ""): boolean => /^(wasm-mismatch|mismatch-deferred):/.test(error);

/**
 * Whether to display the worker's state as failing. A single machine fault isn't enough, and only produces a
 * note below the state.
 */
export function isFlagged({ failing, state }: Pick<WorkerView, "failing" | "state">): boolean {
  return state !== "dead" && (failing?.failures ?? 0) >= FAILING_THRESHOLD && !isMismatch(failing?.error);
}

export function failingText({ failures, final_errors, error }: NonNullable<WorkerView["failing"]>): string {
  const attempts = failures === 1 ? "Its last attempt" : `Its last ${failures} attempts`;
  const effect =
    final_errors === undefined
      ? "Tasks that no other worker can prove will wait until it is fixed."
      : `${final_errors} of these tasks failed permanently. If their inputs are valid, fix the worker and retry them.`;
  const last = error === undefined ? "" : ` Last error: ${headline(error)}`;
  if (isMismatch(error)) return `${attempts} failed, most recently because of a circuit's files.${last}`;
  return `${attempts} failed. ${effect}${last}`;
}

/** Returns the text to show instead of the estimated time remaining while tasks wait for a broken worker. */
export function repairText({ error }: { readonly error?: string | undefined }): string {
  return error ? `waiting for a worker to be fixed: ${headline(error)}` : "waiting for a worker to be fixed";
}

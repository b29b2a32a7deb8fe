/** What the command line and the dashboard say about a worker that seems broken. */
import { FAILING_FROM } from "../state-machine/records.ts";
import { headline } from "./headline.ts";
import type { WorkerView } from "./workers.ts";

/** A pool reports this code only after it has ruled out its own machine. */
const isMismatch = (error = ""): boolean => error.startsWith("wasm-mismatch:");

/** Whether the worker's state is shown as failing. A single fault of its machine is only explained below it. */
export function isFlagged({ failing, state }: Pick<WorkerView, "failing" | "state">): boolean {
  return state !== "dead" && (failing?.failures ?? 0) >= FAILING_FROM && !isMismatch(failing?.error);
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

/** Stands where the time left would. */
export function repairText({ error }: { readonly error?: string | undefined }): string {
  return error ? `waiting for a worker to be fixed: ${headline(error)}` : "waiting for a worker to be fixed";
}

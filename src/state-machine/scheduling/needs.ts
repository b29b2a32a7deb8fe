/**
 * Matches tasks to workers. A "trait" is a label or capability, encoded as one line of text. A task's "needs"
 * are its required traits, sorted and concatenated, so that equal requirements produce equal strings. A
 * worker can take a task if it has all of those traits.
 */
import { PARENTS_CAPABILITY } from "../graph-records.ts";
import { isFullRecord, type OpenTask } from "../record-store.ts";
import type { WorkerRecord } from "../records.ts";

export type WorkerTraits = Pick<WorkerRecord, "labels" | "capabilities">;

function sortedTraits({ labels, capabilities = [] }: WorkerTraits): readonly string[] {
  const traits = [...Object.entries(labels), ...new Set(capabilities)];
  return traits.map((trait) => `\n${JSON.stringify(trait)}`).sort();
}

/**
 * Returns the labels and capabilities that a task requires as a single string, which is empty if any of the
 * circuit's workers can take it. Index entries store this string precomputed.
 */
export function needsOf(task: OpenTask): string {
  if (!isFullRecord(task)) return task.needs ?? "";
  const { requires } = task;
  const capabilities = task.files !== undefined || task.verified !== undefined ? ["files"] : [];
  if (task.sealed_to !== undefined) capabilities.push(task.sealed_to);
  if (task.after !== undefined) capabilities.push(PARENTS_CAPABILITY);
  if (requires === undefined && capabilities.length === 0) return "";
  return sortedTraits({ labels: requires ?? {}, capabilities }).join("");
}

const known = new WeakMap<WorkerTraits, readonly string[]>();

/**
 * Returns a worker's labels and capabilities, each as one line of text, in sorted order. The result is
 * cached.
 */
export function traitsOf(worker: WorkerTraits): readonly string[] {
  let traits = known.get(worker);
  if (traits === undefined) {
    traits = sortedTraits(worker);
    known.set(worker, traits);
  }
  return traits;
}

export function traitsIn(needs: string): readonly string[] {
  return needs === "" ? [] : needs.split(/(?=\n)/);
}

export function meets(worker: WorkerTraits, needs: string): boolean {
  return traitsIn(needs).every((trait) => traitsOf(worker).includes(trait));
}

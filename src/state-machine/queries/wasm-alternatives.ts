/**
 * Looks for a worker that might prove a task even though the circuit's wasm doesn't match its zkey. A prover
 * command or a witness command can have its own calculator.
 */
import type { WorkerRecord } from "../records.ts";
import { isRejection, WASM_ONLY } from "../rejections.ts";
import { meets, needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import type { LeaseView } from "../views.ts";

/** Whether the worker offers the circuit, or has suspended it until a problem is fixed. */
function offers({ circuits, problems = [] }: WorkerRecord, name: string): boolean {
  return circuits.includes(name) || problems.some(({ circuit }) => circuit === name);
}

/**
 * Whether a worker other than the lease's holder might not need the wasm. It counts even if it is offline,
 * draining or has failed the task, unless it has rejected the witness too. A rejection from before its last
 * restart is ignored, because it may have gained a calculator since.
 */
export function hasWasmAlternative(state: State, { task, attempt }: LeaseView): boolean {
  const rejections = [attempt, ...task.attempts.filter(isRejection)];
  const hasRejected = (worker: WorkerRecord) =>
    rejections.some(({ worker_id, boot_id }) => worker_id === worker.worker_id && boot_id === worker.boot_id);
  const needs = needsOf(task);
  return [...state.workers.all()].some(
    (worker) =>
      offers(worker, task.circuit) &&
      !worker.capabilities?.includes(WASM_ONLY) &&
      !hasRejected(worker) &&
      meets(worker, needs),
  );
}

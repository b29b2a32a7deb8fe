/**
 * Looks for a worker that might prove a task even though the circuit's wasm doesn't match its zkey. A prover
 * command or a witness command can have its own calculator.
 */
import { byPool } from "../pools.ts";
import type { Instant, TaskRecord, WorkerRecord } from "../records.ts";
import { isRejection, WASM_ONLY } from "../rejections.ts";
import { meets, needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import { COUNTED, OTHERS, SCALES } from "../state/work-history.ts";
import type { LeaseView } from "../views.ts";

/**
 * A pool offers a circuit only after downloading its files. If it still doesn't this long after the task was
 * submitted or the pool joined, we assume that it never will.
 */
export const DOWNLOAD_WAIT_MS = 3_600_000;

/** Returns the workers in one pool that serve the task's circuit, or may be about to. */
function candidatesIn(
  pool: readonly WorkerRecord[],
  task: TaskRecord,
  now: Instant,
): readonly WorkerRecord[] {
  const serving = pool.filter(
    ({ circuits, problems }) =>
      circuits.includes(task.circuit) || problems?.some(({ circuit }) => circuit === task.circuit),
  );
  // A pool assigns each circuit to just one of its workers.
  if (serving.length > 0) return serving;
  return pool.filter(({ state, problems, first_registered_at = 0 }) => {
    const hasWithdrawnAll = problems?.some(({ circuit }) => circuit === undefined);
    const mayBeDownloading = now < Math.max(task.created_at, first_registered_at) + DOWNLOAD_WAIT_MS;
    return state !== "dead" && (hasWithdrawnAll || mayBeDownloading);
  });
}

/**
 * Whether the circuit may have been proved only by long-running programs, whose workers have left since. Such
 * a program's first proof records no proving time. It is counted in the history, though possibly under
 * `OTHERS`.
 */
function mayHaveUntimedProofs(state: State, circuit: string): boolean {
  if (state.runMs(circuit) !== undefined) return false;
  const hour = Math.floor(state.now / SCALES.hour.step_ms);
  for (const { circuits } of state.history.steps("hour", Math.max(0, hour - SCALES.hour.kept), hour))
    if (circuits.some(([name, counts]) => (name === circuit || name === OTHERS) && counts[COUNTED.completed]))
      return true;
  return false;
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
  const mayProve = (worker: WorkerRecord) =>
    !worker.capabilities?.includes(WASM_ONLY) && !hasRejected(worker) && meets(worker, needs);
  const pools = [...byPool([...state.workers.all()]).values()];
  return (
    pools.some((pool) => candidatesIn(pool, task, state.now).some(mayProve)) ||
    mayHaveUntimedProofs(state, task.circuit)
  );
}

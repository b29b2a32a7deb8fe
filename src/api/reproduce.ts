/** Builds the command that the CLI and the dashboard suggest for rerunning a failed task locally. */
import { isProvedByPool } from "../proofs/systems/catalog.ts";
import type { CircuitView } from "./circuits.ts";
import type { TaskView } from "./tasks.ts";

export const REPRODUCE_ROLE = "If the cluster uses tokens, this needs the operator role.";

type Task = Pick<TaskView, "task_id" | "status" | "attempt" | "error" | "sealed_to">;

/** Whether a pool can prove the circuit only with a command from a provers file. */
export function needsProversFile(circuit: CircuitView | undefined): boolean {
  if (circuit?.source !== "registered") return false;
  const { system = "", artifacts = {}, witness_only } = circuit;
  return !isProvedByPool(system, artifacts, witness_only);
}

export function hasFailedAttempt({ status, attempt = 0, error }: Task): boolean {
  return (status === "failed" || status === "pending") && attempt > 0 && error !== undefined;
}

/** Returns the arguments for `troika`, or undefined if `pool --try` has nothing to reproduce. */
export function reproduceArguments(task: Task, circuit: CircuitView | undefined): string | undefined {
  if (!hasFailedAttempt(task) || circuit?.source !== "registered") return undefined;
  return [
    `pool --try ${task.task_id}`,
    ...(needsProversFile(circuit) ? ["--provers-file provers.json"] : []),
    ...(task.sealed_to === undefined ? [] : ["--identity KEY_FILE"]),
  ].join(" ");
}

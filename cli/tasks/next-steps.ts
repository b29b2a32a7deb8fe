/** Chooses the commands that `tasks ID` suggests, starting with the one that is most likely to help. */

import { isRetired } from "../../src/api/circuit-text.ts";
import type { CircuitView } from "../../src/api/circuits.ts";
import { needsProversFile, reproduceArguments } from "../../src/api/reproduce.ts";
import type { TaskView } from "../../src/api/tasks.ts";
import { allows, hasEnded } from "../../src/state-machine/task-status.ts";
import { shellWord } from "../../src/util/shell.ts";
import { type ChosenCluster, suggestedCommand } from "../connection/suggested-command.ts";
import type { NextStep } from "../terminal/view.ts";

const CHECK_WORKERS: NextStep = ["check the workers", "workers"];

function startMatchingPool(
  { requires = {}, sealed_to }: TaskView,
  circuit: CircuitView | undefined,
): readonly NextStep[] {
  const labels = Object.entries(requires).map((pair) => pair.join("="));
  const flags = [
    ...(labels.length === 0 ? [] : [`--labels ${shellWord(labels.join(","))}`]),
    ...(sealed_to === undefined ? [] : ["--identity KEY_FILE"]),
  ];
  if (flags.length === 0) return [];
  if (needsProversFile(circuit)) flags.unshift("--provers-file FILE");
  return [["start a matching pool (add your usual flags)", `pool ${flags.join(" ")}`]];
}

function remediesForWait(task: TaskView, circuit: CircuitView | undefined): readonly NextStep[] {
  const { task_id, waiting, after = {} } = task;
  switch (waiting?.for) {
    case "parents": {
      const [name = ""] = waiting.parents ?? [];
      return Object.hasOwn(after, name) ? [[`see the parent ${name}`, `tasks ${after[name]}`]] : [];
    }
    case "start-time":
      return [["run it now", `retry ${task_id}`]];
    case "resume":
      return [["resume the circuit", `circuits resume ${shellWord(task.circuit)}`]];
    case "matching-worker":
      return [...startMatchingPool(task, circuit), CHECK_WORKERS];
    case "worker":
    case "paused-worker":
    case "other-worker":
    case "turn":
      return [CHECK_WORKERS];
    default:
      return waiting?.fault === undefined ? [] : [CHECK_WORKERS];
  }
}

function stepsWithoutCluster(task: TaskView, circuit: CircuitView | undefined): readonly NextStep[] {
  const { task_id, status, failed_parent, verified, sealed_to } = task;
  if (status === "completed") {
    const isEncrypted = verified === false && sealed_to !== undefined;
    const flags = `--out ${verified === undefined ? "DIR" : "FILE"}${isEncrypted ? " --identity KEY_FILE" : ""}`;
    return [[`save the ${verified === false ? "result" : "proof"}`, `proof ${task_id} ${flags}`]];
  }
  const steps: NextStep[] = [...remediesForWait(task, circuit)];
  const reproduce = reproduceArguments(task, circuit);
  if (failed_parent !== undefined) steps.push(["see where the pipeline failed", `tasks ${failed_parent}`]);
  if (reproduce !== undefined) steps.push(["reproduce the failure here (as an operator)", reproduce]);
  if (!hasEnded(status)) steps.push(["follow it", `watch ${task_id}`]);
  else if (allows(status, "retry") && !isRetired(circuit))
    steps.push(["retry it with the same input", `retry ${task_id}`]);
  return steps;
}

/** @param circuit The task's circuit, if it could be read. */
export function stepsFor(
  task: TaskView,
  circuit: CircuitView | undefined,
  cluster: ChosenCluster,
): readonly NextStep[] {
  return stepsWithoutCluster(task, circuit).map(([purpose, words]) => [
    purpose,
    suggestedCommand(words, cluster),
  ]);
}

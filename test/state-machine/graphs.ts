/** A test state machine with helpers for building pipelines of dependent tasks. */
import type { CommandBody, ExportLine, Outcome } from "../../src/state-machine/index.ts";
import type { Caller } from "../../src/state-machine/owners.ts";
import { Machine, putCircuit, taskOf } from "./machine.ts";

export class PipelineMachine extends Machine {
  static begun(): PipelineMachine {
    const machine = new PipelineMachine();
    machine.begin();
    return machine;
  }

  begin(): void {
    this.apply(putCircuit("c"));
    this.join("w", ["after"]);
  }

  join(workerId: string, capabilities: readonly string[], by?: Caller): void {
    const worker = {
      worker_id: workerId,
      boot_id: "boot-1",
      max_concurrent_tasks: 500,
      circuits: ["c"],
      labels: {},
    };
    this.apply({ type: "register-worker", worker: { ...worker, capabilities }, ...(by && { by }) });
  }

  add(taskId: string, parents: readonly string[] = [], more: object = {}, by?: Caller): Outcome {
    const after = parents.length > 0 && { after: Object.fromEntries(parents.map((id) => [`of-${id}`, id])) };
    const task = taskOf({ task_id: taskId, circuit: "c", registered: true, ...after, ...more });
    return this.apply({ type: "submit-task", task, ...(by && { by }) }).outcome;
  }

  chain(length: number): void {
    for (let nth = 0; nth < length; nth++) this.add(`t${nth}`, nth === 0 ? [] : [`t${nth - 1}`]);
  }

  /** Completes the next tasks in the queue, and returns their IDs. */
  prove(max = 1): readonly string[] {
    const leases = this.grant("w", max);
    for (const leaseId of leases) this.complete(leaseId, "w");
    this.pass(1);
    return leases.map((leaseId) => leaseId.split(".")[0] ?? "");
  }

  change(type: "cancel-task" | "retry-task" | "delete-task", taskId: string): Outcome {
    return this.apply({ type, task_id: taskId }).outcome;
  }

  forget(ageMs: number): void {
    const endedBefore = this.time - ageMs;
    while ((this.coordinator.firstEnded ?? endedBefore) < endedBefore)
      this.apply({ type: "forget-tasks", ended_before: endedBefore, limit: 200 });
  }

  statuses(...ids: readonly string[]): readonly (string | undefined)[] {
    return ids.map((taskId) => this.coordinator.task(taskId)?.status);
  }

  exported(): readonly CommandBody[] {
    const { text = "" } =
      this.coordinator.export({ export_id: "e", cluster_id: "c", applied_index: 1 }).next(Infinity) ?? {};
    const items = text
      .trimEnd()
      .split("\n")
      .map((line): ExportLine => JSON.parse(line));
    return items.map((item, nth) => ({ type: "import-line", export_id: "e", line: nth + 1, item }));
  }
}

/**
 * Runs all pending pipeline steps, rebuilding the state machine from its records before each entry. Returns
 * the maximum number of records that a single entry changed.
 */
export function settle(m: PipelineMachine): number {
  let most = 0;
  m.coordinator.takeChanges();
  for (let index = m.log.length + 1; ; index++) {
    const { coordinator } = new Machine(m.records);
    if (coordinator.nextAdvance === undefined) return most;
    coordinator.apply(
      { v: m.v, id: "", type: "advance-tasks", limit: 200 },
      { index, term: 1, time: m.time },
    );
    most = Math.max(most, coordinator.takeChanges().length);
  }
}

import type { Command } from "commander";
import { type TargetFlags, withTarget } from "../flags.ts";
import { print, printJson, workerTable } from "./output.ts";
import { clientFor, orProblem } from "./target.ts";

async function showWorkers(worker_id: string | undefined, { json, ...target }: TargetFlags): Promise<void> {
  const client = clientFor(target);
  const items =
    worker_id === undefined
      ? (await orProblem("The workers cannot be listed", client.workers.list({ limit: 500 }))).items
      : [await orProblem(`Worker ${worker_id} cannot be shown`, client.workers.get(worker_id))];
  if (json) return printJson(worker_id === undefined ? { items } : items[0]);
  console.log(workerTable(items));
}

export function workersCommand(command: Command): void {
  withTarget(command).description("show workers").argument("[worker]", "id of a worker").action(showWorkers);
}

export function drainCommand(command: Command): void {
  withTarget(command)
    .description("let a worker finish its tasks, and give it no new ones")
    .argument("<worker>", "id of the worker")
    .action(async (worker_id: string, flags: TargetFlags) => {
      await orProblem(`Worker ${worker_id} cannot be drained`, clientFor(flags).workers.drain(worker_id));
      if (flags.json) printJson({ worker_id, draining: true });
      else print(`${worker_id} finishes its tasks and gets no new ones.`);
    });
}

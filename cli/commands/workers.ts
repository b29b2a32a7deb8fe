import type { Command } from "commander";
import type { WorkerView } from "../../src/api/workers.ts";
import type { Client } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";
import { byPool } from "../../src/state-machine/pools.ts";
import { overviewConcerns, printWithConcerns, queueConcerns } from "../cluster/concerns.ts";
import { workerTable } from "../cluster/worker-table.ts";
import { workerConcerns, workerDetails, workersSection } from "../cluster/worker-view.ts";
import { type TargetFlags, withTarget } from "../connection/flags.ts";
import { clientFor } from "../connection/target.ts";
import { print, printJson } from "../terminal/output.ts";
import { withOutputPolicy } from "./output-policy.ts";
import { LIST } from "./synonyms.ts";

async function allWorkers(client: Client): Promise<readonly WorkerView[]> {
  const workers: WorkerView[] = [];
  const pages = pagesOf((from) => client.workers.list({ limit: 500, ...from }));
  for await (const { items } of pages) workers.push(...items);
  return workers;
}

async function showWorkers(workerId: string | undefined, { json, ...target }: TargetFlags): Promise<void> {
  const client = clientFor(target);
  const items = await allWorkers(client);
  if (workerId === undefined || (LIST.includes(workerId) && !byPool(items).has(workerId))) {
    if (json) return printJson({ items });
    if (!process.stdout.isTTY) return console.log(workerTable(items));
    const concerns = [...workerConcerns(items), ...(await overviewConcerns(client, queueConcerns))];
    return printWithConcerns(concerns, [workersSection(items)], target);
  }
  // A pool that only runs prover commands has no worker with the pool's own ID.
  const pool = byPool(items).get(workerId);
  if (json && pool?.every((worker) => worker.worker_id !== workerId)) return printJson({ items: pool });
  const worker = () => client.workers.get(workerId);
  if (json) return printJson(await worker());
  const shown = pool ?? [await worker()];
  if (!process.stdout.isTTY) return console.log(workerTable(shown));
  printWithConcerns(workerConcerns(shown), [workersSection(shown), workerDetails(shown)], target);
}

export function workersCommand(command: Command): void {
  withOutputPolicy(command, "reads");
  withTarget(command).argument("[worker]", "ID of a pool or worker").action(showWorkers);
}

export function drainCommand(command: Command): void {
  withTarget(command)
    .argument("<worker>", "ID of the worker")
    .action(async (workerId: string, flags: TargetFlags) => {
      await clientFor(flags).workers.drain(workerId);
      if (flags.json) printJson({ worker_id: workerId, draining: true });
      else print(`${workerId} will finish its current tasks, and won't receive new ones.`);
    });
}

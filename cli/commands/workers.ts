import type { Command } from "commander";
import type { WorkerView } from "../../src/api/workers.ts";
import type { Client } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";
import { byPool } from "../../src/state-machine/pools.ts";
import { workerTable } from "../cluster/worker-table.ts";
import { type TargetFlags, withTarget } from "../connection/flags.ts";
import { clientFor } from "../connection/target.ts";
import { print, printJson } from "../terminal/output.ts";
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
  if (workerId === undefined || (LIST.includes(workerId) && !byPool(items).has(workerId)))
    return json ? printJson({ items }) : console.log(workerTable(items));
  // A pool that only runs prover commands has no worker with the pool's own ID.
  const pool = byPool(items).get(workerId);
  if (json && pool?.every((worker) => worker.worker_id !== workerId)) return printJson({ items: pool });
  const worker = () => client.workers.get(workerId);
  if (json) printJson(await worker());
  else console.log(workerTable(pool ?? [await worker()]));
}

export function workersCommand(command: Command): void {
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

/** Renders the workers on a terminal, for `workers` and `status`. */
import { ownNamesFirst } from "../../src/api/circuit-text.ts";
import { failingText } from "../../src/api/failing-worker.ts";
import { count } from "../../src/api/quantities.ts";
import { statusText } from "../../src/api/status-text.ts";
import { busyText, type ProverState, poolState, stateOf } from "../../src/api/worker-state.ts";
import type { WorkerView } from "../../src/api/workers.ts";
import { byPool } from "../../src/state-machine/pools.ts";
import { shellWord } from "../../src/util/shell.ts";
import { fittedTable } from "../terminal/fitted-table.ts";
import { fewOf, note } from "../terminal/view.ts";
import type { Concern } from "./concerns.ts";
import { countedWorkers, NO_POOL } from "./worker-table.ts";

/** The order of the pools, which starts with those that need attention most. */
const URGENCY: readonly ProverState[] = ["failing", "suspect", "paused", "draining", "active", "dead"];
const CIRCUITS_SHOWN = 2;
/** Pools set these labels themselves, and tasks have no reason to require them. */
const AUTOMATIC_LABELS: readonly string[] = ["pool_id", "threads", "slots", "pid"];

const EXPLANATIONS: Partial<Readonly<Record<ProverState, string>>> = {
  dead: "Heartbeats stopped, so any tasks were returned to the queue. Check the machine, and start the pool again.",
  suspect: "Heartbeats have stopped. Unless they resume, any tasks will be reassigned.",
  draining: "A draining worker finishes its tasks, but receives no new ones until its process restarts.",
  paused: "Recent attempts failed, so for now the worker receives no task that has already failed twice.",
};

interface Row {
  readonly name: string;
  readonly workers: readonly WorkerView[];
  /** Absent in the heading of a pool with several workers. */
  readonly worker?: WorkerView;
}

function sortedPools(workers: readonly WorkerView[]): readonly (readonly [string, readonly WorkerView[]])[] {
  const rank = (pool: readonly WorkerView[]): number => URGENCY.indexOf(poolState(pool));
  return [...byPool(workers)].sort(([, one], [, other]) => rank(one) - rank(other));
}

function rowsOf([poolId, workers]: readonly [string, readonly WorkerView[]]): readonly Row[] {
  const rows = workers.map((worker, nth) => {
    const branch = workers.length === 1 ? "" : nth === workers.length - 1 ? "└ " : "├ ";
    return { name: branch + worker.worker_id, workers: [worker], worker };
  });
  return workers.length === 1 ? rows : [{ name: poolId, workers: countedWorkers(workers) }, ...rows];
}

/** Lists `host` last, so that truncation spares the labels that the user chose. */
function labelsOf({ labels }: WorkerView): string {
  return Object.entries(labels)
    .filter(([name]) => !AUTOMATIC_LABELS.includes(name))
    .sort(([one], [other]) => Number(one === "host") - Number(other === "host"))
    .map((pair) => pair.join("="))
    .join(",");
}

function circuitsOf({ circuits }: WorkerView, max: number): string {
  return fewOf(ownNamesFirst(circuits), max) || "none";
}

export function workersSection(workers: readonly WorkerView[]): string {
  if (workers.length === 0) return NO_POOL;
  return fittedTable(
    [
      { title: "POOL", cell: ({ name }) => name },
      { title: "STATE", cell: (row) => statusText(poolState(row.workers)) },
      { title: "SLOTS", cell: (row) => busyText(row.workers) },
      { title: "CIRCUITS", cell: ({ worker }) => worker && circuitsOf(worker, CIRCUITS_SHOWN), minWidth: 24 },
      { title: "LABELS", cell: ({ worker }) => worker && labelsOf(worker), minWidth: 12, importance: 1 },
    ],
    sortedPools(workers).flatMap(rowsOf),
  );
}

/** Lists what the table shortens or omits, for `workers ID`. */
export function workerDetails(workers: readonly WorkerView[]): string {
  const details = workers.map((worker) => {
    const labels = labelsOf(worker);
    return note(
      `${worker.worker_id} so far: ${count(worker.completed)} completed, ${count(worker.failed)} failed`,
      `Circuits: ${circuitsOf(worker, Infinity)}`,
      labels && `Labels: ${labels}`,
    );
  });
  return details.join("\n");
}

function explanationsOf(worker: WorkerView): readonly string[] {
  const { circuits, problems = [], failing } = worker;
  const state = stateOf(worker);
  const ofState = EXPLANATIONS[state];
  // What a lost worker last reported is out of date.
  if (state === "dead") return ofState === undefined ? [] : [ofState];
  return [
    ...(ofState === undefined ? [] : [ofState]),
    ...problems.map(({ circuit, reason }) => {
      if (circuit !== undefined) return `Accepts no tasks for ${circuit}: ${reason}`;
      return circuits.length === 0 ? `Accepts no tasks: ${reason}` : reason;
    }),
    ...(failing === undefined || failing.blames !== undefined ? [] : [failingText(failing)]),
  ];
}

/** Describes the workers that need attention. Workers with the same problems share one entry. */
export function workerConcerns(workers: readonly WorkerView[]): readonly Concern[] {
  const troubled = sortedPools(workers)
    .flatMap(([, pool]) => countedWorkers(pool))
    .filter((worker) => explanationsOf(worker).length > 0);
  const groups = Map.groupBy(troubled, (worker) => JSON.stringify([stateOf(worker), explanationsOf(worker)]));
  return [...groups.values()].flatMap(([first, ...others]): readonly Concern[] => {
    if (first === undefined) return [];
    const state = stateOf(first);
    const [is, has] = others.length === 0 ? ["is", "has"] : ["are", "have"];
    const names = fewOf([first, ...others].map(({ worker_id }) => worker_id));
    const { worker_id, failing } = first;
    return [
      {
        title: `${names} ${state === "active" ? `${has} a problem` : `${is} ${statusText(state)}`}.`,
        details: explanationsOf(first),
        ...(failing !== undefined &&
          state !== "dead" && {
            step: [`list the tasks of ${worker_id}`, `tasks --worker ${shellWord(worker_id)}`],
          }),
      },
    ];
  });
}

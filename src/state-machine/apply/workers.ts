/**
 * Commands that operate on workers. A dead or removed worker never holds leases, except for imported ones.
 */

import type { DrainWorker, RegisterWorker, RemoveWorker, SetWorkerState } from "../commands.ts";
import { recoveryByRules9 } from "../legacy/worker-pauses.ts";
import type { Outcome } from "../outcomes.ts";
import { notOwner, workerUnknown } from "../outcomes.ts";
import { mayChange, maySee, ownedBy } from "../owners.ts";
import { isCommandOf } from "../pools.ts";
import type { WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { leaseGrant } from "../state/task-lifecycle.ts";
import { newestThatFit } from "./grant.ts";
import { endLeasesOf } from "./leases.ts";
import { requeueIfHalted } from "./prefetching.ts";

/** Once this many workers are registered, we delete dead ones, starting with the oldest registration. */
export const WORKERS_MAX = 10_000;

export function registerWorker(state: State, { worker, by }: RegisterWorker): Outcome {
  const { worker_id, boot_id } = worker;
  const before = state.workers.get(worker_id);
  if (before !== undefined && !mayChange(before, by))
    return notOwner(`worker ${worker_id}`, "choose another worker_id, or ");
  const sameProcess = before?.boot_id === boot_id;
  if (before === undefined) pruneDeadWorkers(state);
  // A new process means that the old one crashed or was stopped, so its leases end.
  else if (!sameProcess)
    endLeasesOf(state, worker_id, "worker-lost", `worker-lost: ${worker_id} was started anew`);
  state.workers.registrations++;
  state.workers.put({
    v: 1,
    ...worker,
    ...ownedBy(by, before),
    state: "active",
    draining: sameProcess ? before.draining : poolDrains(state, worker),
    ...carriedOverFields(state.workers.get(worker_id)),
    ...(sameProcess && before.failed_task !== undefined ? { failed_task: before.failed_task } : {}),
    ...(sameProcess && before.last_final !== undefined ? { last_final: before.last_final } : {}),
    ...(sameProcess && before.failures !== undefined ? { failures: before.failures } : {}),
    ...(sameProcess && before.final_errors !== undefined ? { final_errors: before.final_errors } : {}),
    ...(sameProcess && before.paused_until !== undefined ? { paused_until: before.paused_until } : {}),
    ...(sameProcess && before.recovered_at !== undefined ? { recovered_at: before.recovered_at } : {}),
    ...(sameProcess ? {} : recoveryByRules9(state, before)),
    ...(state.rules >= RULE.avoidsWorkers && {
      first_registered_at: before ? (before.first_registered_at ?? 0) : state.now,
    }),
    registered_at: state.now,
  });
  const own = state.leasesOf(worker_id).filter(({ attempt }) => attempt.boot_id === boot_id);
  return {
    type: "registered",
    created: before === undefined,
    ...(state.rules >= RULE.leasePhases && { features: ["phases"] }),
    leases: newestThatFit(state, own).map((lease) => leaseGrant(lease, state)),
  };
}

export function setWorkerState(state: State, command: SetWorkerState): Outcome {
  const worker = state.workers.get(command.worker_id);
  // Ignore the command for a dead worker, which can only come back by registering again.
  if (worker === undefined || worker.boot_id !== command.boot_id || worker.state === "dead")
    return { type: "done" };
  if (worker.state === command.state) return { type: "done" };
  if (command.state === "dead") {
    endLeasesOf(
      state,
      worker.worker_id,
      "worker-lost",
      `worker-lost: ${worker.worker_id} was not heard of any more`,
    );
  }
  // Reread the worker's record, because ending its leases may have changed its counters.
  state.workers.put({
    ...worker,
    ...carriedOverFields(state.workers.get(worker.worker_id)),
    state: command.state,
  });
  return { type: "done" };
}

/**
 * Returns the fields that carry over to a worker's next registration. They include its failure streaks,
 * because a restart doesn't prove that the machine was repaired.
 */
function carriedOverFields({
  streaks,
  yields_until,
  leases_granted,
  leases_completed,
  leases_failed,
}: Partial<WorkerRecord> = {}): Partial<WorkerRecord> {
  return {
    ...(streaks === undefined ? {} : { streaks }),
    ...(yields_until === undefined ? {} : { yields_until }),
    ...(leases_granted === undefined ? {} : { leases_granted }),
    ...(leases_completed === undefined ? {} : { leases_completed }),
    ...(leases_failed === undefined ? {} : { leases_failed }),
  };
}

export function drainWorker(state: State, { worker_id, by }: DrainWorker): Outcome {
  const named = workersOfPool(state, worker_id).filter((worker) => maySee(worker, by));
  if (named.length === 0) return workerUnknown(worker_id);
  const own = named.filter((worker) => mayChange(worker, by));
  if (own.length === 0) return notOwner(`worker ${worker_id}`);
  for (const worker of own) if (!worker.draining) state.workers.put({ ...worker, draining: true });
  for (const worker of own)
    for (const { task } of state.leasesOf(worker.worker_id)) requeueIfHalted(state, task);
  return { type: "done" };
}

/** Returns the worker with this ID, plus the workers that the pool registered for its prover commands. */
function workersOfPool(state: State, poolId: string): readonly WorkerRecord[] {
  const belongs = (worker: WorkerRecord): boolean =>
    worker.worker_id === poolId || (state.rules >= RULE.drainsPools && isCommandOf(poolId, worker));
  return [...state.workers.all()].filter(belongs).sort((a, b) => (a.worker_id < b.worker_id ? -1 : 1));
}

/**
 * Whether a newly registered worker belongs to a pool that is already draining. A pool registers each worker
 * once its circuit's files have downloaded, which can be after the drain request.
 */
function poolDrains(state: State, { labels: { pool_id }, boot_id }: RegisterWorker["worker"]): boolean {
  if (state.rules < RULE.drainsPools || pool_id === undefined) return false;
  const others = workersOfPool(state, pool_id).filter((other) => other.boot_id === boot_id);
  return others.length > 0 && others.every(({ draining }) => draining);
}

export function removeWorker(state: State, { worker_id, by }: RemoveWorker): Outcome {
  const worker = state.workers.get(worker_id);
  if (worker === undefined || !maySee(worker, by)) return workerUnknown(worker_id);
  if (!mayChange(worker, by)) return notOwner(`worker ${worker_id}`);
  endLeasesOf(state, worker_id, "released", `released: worker ${worker_id} was removed`);
  state.workers.delete(worker_id);
  return { type: "done" };
}

function pruneDeadWorkers(state: State): void {
  if (state.capacity.workers.total < WORKERS_MAX) return;
  const dead = state.workers.sorted().filter((worker) => worker.state === "dead");
  dead.sort((a, b) => a.registered_at - b.registered_at || (a.worker_id < b.worker_id ? -1 : 1));
  // Delete a batch, so that the next registrations don't each have to scan all workers.
  for (const { worker_id } of dead.slice(0, WORKERS_MAX / 10)) state.workers.delete(worker_id);
}

/** Decides which tokens may pull, send heartbeats and wait for work hints on behalf of a worker. */

import { notOwner, type Refused, refused } from "./outcomes.ts";
import { type Caller, mayChange, mayUseCircuit } from "./owners.ts";
import type { WorkerRecord } from "./records.ts";

/**
 * Returns an error if the caller may not act as this worker. Ownership is based on the token's name, so it
 * survives a rotation. An ownerless worker gets an owner when it next registers.
 */
export function workerRefusal(worker: WorkerRecord | undefined, by: Caller | undefined): Refused | undefined {
  if (worker === undefined) return undefined;
  const { worker_id, circuits } = worker;
  if (!mayChange(worker, by)) return notOwner(`worker ${worker_id}`);
  if (circuits.every((circuit) => mayUseCircuit(circuit, by))) return undefined;
  // This error code makes the worker register again without losing its leases.
  return refused(
    "worker-unknown",
    `worker ${worker_id} is registered for circuits that this token doesn't allow: register it again`,
  );
}

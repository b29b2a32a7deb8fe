/** Which token may pull, send heartbeats and wait for hints under the name of a worker. */

import { notOwner, type Refused, refused } from "./outcomes.ts";
import { type Caller, mayChange, mayUseCircuit } from "./owners.ts";
import type { WorkerRecord } from "./records.ts";

/** The name of the token decides, so a rotated token goes on. A worker without an owner gets one with its next registration. */
export function workerRefusal(worker: WorkerRecord | undefined, by: Caller | undefined): Refused | undefined {
  if (worker === undefined) return undefined;
  const { worker_id, circuits } = worker;
  if (!mayChange(worker, by)) return notOwner(`worker ${worker_id}`);
  if (circuits.every((circuit) => mayUseCircuit(circuit, by))) return undefined;
  // With this code a worker registers again, and keeps its leases.
  return refused(
    "worker-unknown",
    `worker ${worker_id} is registered for circuits that this token doesn't allow: register it again`,
  );
}

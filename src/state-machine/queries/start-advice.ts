/** Tells a worker what order to start its leases in, and which ones not to start. */
import { isHalted } from "../apply/prefetching.ts";
import { overtakes } from "../apply/urgency.ts";
import type { LeaseGrant, StartAdvice } from "../outcomes.ts";
import type { TaskRecord } from "../records.ts";
import { ranksBefore } from "../scheduling/prefetched.ts";
import type { State } from "../state/state.ts";
import { isPrefetched } from "../state/task-lifecycle.ts";
import type { LeaseView } from "../views.ts";

/**
 * Returns a function that provides the start advice for any of one worker's leases.
 *
 * @param unstarted The leases that the worker hasn't started proving, in the order in which it holds or
 *   receives them.
 */
export function startAdvice(
  state: State,
  unstarted: readonly LeaseView[],
): (lease: LeaseView) => StartAdvice {
  const overtaken = new Map<string, string>();
  const order: LeaseView[] = [];
  // Fast path for the usual case: a task that ranks behind all earlier ones can't overtake any, so we skip
  // the search.
  let last: TaskRecord | undefined;
  for (const lease of unstarted) {
    if (last === undefined || ranksBefore(last, lease.task)) last = lease.task;
    const first = last === lease.task ? undefined : order.find(({ task }) => overtakes(lease.task, task));
    order.splice(first === undefined ? order.length : order.indexOf(first), 0, lease);
    if (first !== undefined) overtaken.set(lease.attempt.lease_id, first.attempt.lease_id);
  }
  return ({ task, attempt }) => {
    const aheadOf = overtaken.get(attempt.lease_id);
    // A worker that doesn't report phases starts every task immediately, so it can't be halted.
    const halted = attempt.phase !== undefined && isHalted(state, task, attempt.worker_id);
    return { ...(aheadOf && { ahead_of: aheadOf }), ...(halted && { halted }) };
  };
}

/**
 * Adds start advice to the leases in one response, assuming that the worker has already received all its
 * other leases.
 */
export function withStartAdvice(state: State, grants: readonly LeaseGrant[]): readonly LeaseGrant[] {
  const first = state.lease(grants[0]?.lease_id ?? "")?.attempt;
  if (first === undefined) return grants;
  const fresh = new Map(grants.map(({ lease_id }, nth) => [lease_id, nth]));
  const arrival = ({ attempt }: LeaseView): number => fresh.get(attempt.lease_id) ?? -1;
  const held = state.workers.get(first.worker_id)?.prefetch ? state.leasesOf(first.worker_id) : [];
  const unstarted = held.filter(({ attempt }) => attempt.phase === "granted" || isPrefetched(attempt));
  const adviceFor = startAdvice(
    state,
    unstarted.sort((a, b) => arrival(a) - arrival(b)),
  );
  return grants.map((grant) => {
    const lease = state.lease(grant.lease_id);
    return { ...grant, ...(lease && adviceFor(lease)) };
  });
}

/**
 * Decides what needs an operator's attention. The router puts this list in the overview, which is where the
 * dashboard, `troika status` and users' monitors read it.
 */
import { availabilityOf } from "../availability.ts";
import { absentPoolsText, BLOCKER_CODES, blockersAndPauses, blockerText } from "../blockers.ts";
import type { OverviewFacts } from "../overview.ts";
import { describeReleaseMix } from "../release-mix.ts";
import { CLUSTER, type Finding, notice, urgent } from "./finding.ts";

/**
 * How long tasks may wait for a suitable worker. This matches the TroikaCircuitHasNoWorker alert, and allows a
 * fleet that scales from zero to start a machine.
 */
export const WORKER_WAIT_MS_MAX = 20 * 60_000;

type Rule = (facts: OverviewFacts) => readonly Finding[];

const availability: Rule = (facts) => {
  const { replicas, degraded } = facts;
  const { state } = availabilityOf(facts);
  if (state === "no-quorum" || state === "no-leader") {
    const missing = state === "no-quorum" ? "quorum" : "leader";
    return [urgent(state, CLUSTER, `The cluster has no ${missing}, so it can't accept writes`)];
  }
  if (degraded === undefined) return [];
  // If a replica isn't responding, that is the reason, and it has its own entry.
  const details = replicas.every((replica) => "role" in replica) ? [degraded] : [];
  return [urgent("no-fault-tolerance", CLUSTER, "The cluster cannot tolerate another failure", ...details)];
};

const releaseMix: Rule = (facts) => {
  const mix = describeReleaseMix(facts);
  return mix === undefined ? [] : [urgent("release-skipped", CLUSTER, "The upgrade skips a release", mix)];
};

const rejections: Rule = ({ refusals = [] }) =>
  refusals.length === 0
    ? []
    : [urgent("tasks-rejected", CLUSTER, "New tasks are being rejected", ...refusals)];

const fileStore: Rule = ({ file_store_error: error }) =>
  error === undefined ? [] : [urgent("file-store-failing", CLUSTER, "The file store is unavailable", error)];

const blockedTasks: Rule = (facts) =>
  blockersAndPauses(facts).map((blocker) => {
    const { kind, circuit } = blocker;
    const { text, detail } = blockerText(blocker);
    const since = facts.circuits?.[circuit]?.waiting_since ?? facts.now;
    const isOverdue = Date.parse(facts.now) - Date.parse(since) >= WORKER_WAIT_MS_MAX;
    const isUrgent = kind === "repair" || (kind !== "paused" && isOverdue);
    return (isUrgent ? urgent : notice)(BLOCKER_CODES[kind], circuit, text, detail);
  });

const failingCircuits: Rule = ({ failing_circuits = [] }) =>
  failing_circuits.map((circuit) =>
    urgent(
      "circuit-failing",
      circuit,
      `Every recent ${circuit} task has failed`,
      "Check that the circuit's files match each other, its inputs and its prover.",
      "This ends with its next proof, after a day without failures, or when you retire it.",
    ),
  );

const absentReplicas: Rule = ({ replicas }) =>
  replicas.flatMap((replica) => {
    if ("role" in replica) return [];
    const state = replica.problem === "replica-stopped" ? "is stopped" : "is not responding";
    return urgent("replica-down", replica.node_id, `${replica.node_id} ${state}`, replica.detail);
  });

const failingWorkers: Rule = ({ failing_workers = [] }) =>
  failing_workers.map(({ worker_id }) =>
    urgent("worker-failing", worker_id, `${worker_id} failed all recent tasks`),
  );

/** A lost pool isn't urgent, because machines may be preempted. Tasks that wait for it have their own entry. */
const lostPools: Rule = ({ fleet }) => {
  const title = absentPoolsText({ lost_pools: fleet?.lost_pools });
  const advice = "Check the machines. Remove any pool that won't return.";
  return title === undefined ? [] : [notice("pools-lost", CLUSTER, title, advice)];
};

/** These are urgent, so that a monitor with the wrong token or address doesn't take a short list for good news. */
function partialView(facts: OverviewFacts, isTenant: boolean): readonly Finding[] {
  const ofToken = "This token can't see all tasks, so it can't tell whether any are stuck";
  const remedy = isTenant ? "Use an operator's token." : "Use a token that isn't limited to circuits.";
  const ofAddress = "This address shows only one replica's view, so it can't tell whether there is a quorum";
  return [
    ...(facts.sees_all ? [] : [urgent("partial-view", CLUSTER, ofToken, remedy)]),
    ...(availabilityOf(facts).state === "unknown"
      ? [urgent("partial-view", CLUSTER, ofAddress, "Use the cluster's address.")]
      : []),
  ];
}

/** Leaves out the warnings about an absent replica, which has its own entry. */
function withoutRepeats(warnings: readonly Finding[], { replicas }: OverviewFacts): readonly Finding[] {
  const isAbsent = (name: string): boolean =>
    replicas.some((one) => one.node_id === name && !("role" in one));
  return warnings.filter(
    ({ code, subject }) => !((code === "replica-down" || code === "replica-silent") && isAbsent(subject)),
  );
}

/**
 * Lists the findings, starting with the urgent ones.
 *
 * @param facts Its `refusals` must not include the outage of the file store, which has its own entry.
 * @param warnings The findings that the replicas and hosts report about themselves.
 * @param isTenant Whether the token belongs to a separate tenant.
 */
export function findingsOf(facts: OverviewFacts, warnings: readonly Finding[], isTenant = false): Finding[] {
  const rules: readonly Rule[] = [
    availability,
    releaseMix,
    rejections,
    fileStore,
    blockedTasks,
    failingCircuits,
    absentReplicas,
    () => withoutRepeats(warnings, facts),
    failingWorkers,
    lostPools,
    () => partialView(facts, isTenant),
  ];
  return rules.flatMap((rule) => rule(facts)).sort((one, other) => Number(other.urgent) - Number(one.urgent));
}

/** Combines what the replicas answer into the overview. A replica that does not answer is part of it, and never an error. */
import type { Overview, ReplicaOverview } from "../api/overview.ts";
import { namesMismatch } from "../protocol/host-mismatch.ts";
import type { ReplicaReport } from "../protocol/rpc.ts";
import { type Caller, mayUseCircuit } from "../state-machine/owners.ts";
import { backupWarnings, lastBackupAt } from "./backup-warnings.ts";
import type { Reported } from "./cluster-client/cluster-client.ts";
import { differingStores } from "./differing-stores.ts";
import { type FaultTolerance, faultToleranceOf } from "./fault-tolerance.ts";
import { storeRefusals, withRefusals } from "./file-store.ts";
import { settingWarnings, tokenWarnings } from "./host-differences.ts";
import type { RequestContext } from "./route.ts";

/** The timeout is long enough for an object that has to be loaded, far from the viewer. */
export const ANSWER_MS = 2_000;
/** Warn this long before a certificate expires. Certbot renews earlier, so a routine renewal causes no warning. */
const CERTIFICATE_WARNING_MS = 14 * 86_400_000;

export async function readOverview({
  cluster,
  configuration,
  caller,
  role,
}: Pick<RequestContext, "cluster" | "configuration" | "caller" | "role">): Promise<
  Omit<Overview, "request_id">
> {
  const { version, cluster_id } = configuration;
  const [reports, refusals] = await Promise.all([
    cluster.reports(ANSWER_MS),
    storeRefusals({ cluster, configuration }),
  ]);
  const reported = withOneLeader(reports);
  const stores = await differingStores({ cluster, configuration, role }, reported, "monitor");
  const separate = (caller?.separate ?? caller?.circuits) !== undefined;
  const group = groupOf(reported, configuration.replicas, separate);
  return {
    now: new Date().toISOString(),
    version,
    cluster_id,
    ...withRefusals(group, [...refusals, ...stores.refusals]),
    file_store_error: stores.error,
    last_backup_at: lastBackupAt(reported),
    ...(separate &&
      role === "prover" &&
      circuitsFor(caller, groupOf(reported, configuration.replicas, false))),
    replicas: reported.map(replicaOf),
  };
}

/** A prover gets the tasks of all tenants. It must see which of its circuits have tasks, because it may be unable to offer all at once. */
function circuitsFor(
  caller: Caller | undefined,
  { circuits, circuits_omitted }: GroupFacts,
): Partial<GroupFacts> {
  if (circuits === undefined) return {};
  const allowed = Object.entries(circuits)
    .filter(([name]) => mayUseCircuit(name, caller))
    // The worker may be another token's, and its last error may be of another circuit.
    .map(([name, one]) => [name, { ...one, repair: one.repair && { worker_id: "hidden" } }] as const);
  // The busiest circuits are listed, so none with tasks is omitted if an idle one is listed.
  const hides_tasks =
    circuits_omitted !== undefined && Object.values(circuits).every((one) => one.waiting + one.leased > 0);
  return { circuits: Object.fromEntries(allowed), circuits_omitted: hides_tasks ? 1 : undefined };
}

/** How many more replicas may fail, as `GET /api/v1/overview` says it too. */
export function toleranceOf(reported: readonly Reported[], configured: number): Partial<FaultTolerance> {
  // Before an upgrade has reached all replicas, only the leader's own number is known.
  if (reported.some(({ seen }) => !seen.ok && seen.problem.code === "version-unknown")) return {};
  const { failures_tolerated_now, degraded } = groupOf(withOneLeader(reported), configured, false);
  return { failures_tolerated_now, degraded };
}

/**
 * A replica that led when the cluster became idle says that it leads until it hears of a newer leader, also after a restart. It is a
 * follower if another replica knows a leader of a later term.
 */
function withOneLeader(reported: readonly Reported[]): readonly Reported[] {
  const terms = reported.map(({ seen }) =>
    seen.ok && seen.value.leadership.leader !== undefined ? seen.value.leadership.term : 0,
  );
  const term = Math.max(0, ...terms);
  return reported.map((each) => {
    const { seen } = each;
    if (!seen.ok || !seen.value.leadership.leads || seen.value.leadership.term >= term) return each;
    const { leadership, replica, cluster } = seen.value;
    const { leader: _, ...rest } = leadership;
    const value = {
      ...seen.value,
      leadership: { ...rest, leads: false, ready: false },
      replica: { ...replica, role: "follower" as const },
      cluster: { ...cluster, leader_since: undefined, failures_tolerated_now: undefined },
    };
    return { ...each, seen: { ok: true, value } };
  });
}

function replicaOf({ node_id, address, answered_ms, seen }: Reported): ReplicaOverview {
  if (seen.ok) return { ...seen.value.replica, answered_ms };
  return { node_id, address, problem: seen.problem.code, detail: seen.problem.detail };
}

type GroupFacts = Omit<Overview, "now" | "version" | "cluster_id" | "replicas" | "request_id">;

/**
 * @param configured number of replicas in the configuration of the deployment
 * @param separate the caller may not see what includes tasks or workers of other tenants or circuits
 */
function groupOf(reported: readonly Reported[], configured: number, separate: boolean): GroupFacts {
  const reports = reported.flatMap(({ seen }) => (seen.ok ? [seen.value] : []));
  const [source] = reports.toSorted(bestFirst);
  if (source === undefined) return { asleep: false, warnings: ["no replica is responding"] };
  const { leadership, replica, cluster } = source;
  const { quorum = 1 } = cluster;
  // A replica that was restarted is idle too. Only a majority can say that the cluster is.
  const idle = reports.filter((report) => report.replica.asleep).length;
  const asleep = idle >= Math.min(quorum, reported.length);
  const { applied_at, leader_since, voters, failures_tolerated_now, workers, capacity, fleet } = cluster;
  const shared = {
    applied_at,
    leader_since,
    voters,
    quorum: cluster.quorum,
    refusals: cluster.refusals,
    unresponsive: cluster.unresponsive,
    failures_tolerated_now,
    workers,
    capacity,
    fleet,
  };
  return {
    source: replica.node_id,
    applied_index: replica.applied,
    leader: leadership.leader,
    term: replica.term,
    asleep,
    ...(separate ? shared : cluster),
    warnings: [...cluster.warnings, ...hostWarnings(reported)],
    // The view of one replica does not tell how many others answer.
    ...(reported.length < (cluster.voters ?? 1)
      ? {}
      : faultToleranceOf({ ...cluster, asleep, configured, replicas: reported.map(replicaOf) })),
  };
}

/** Only the replica of a host knows its certificate, its tokens, its settings and its backup job. */
export function hostWarnings(reported: readonly Reported[]): readonly string[] {
  return [
    ...reported.flatMap(({ seen }) =>
      !seen.ok && namesMismatch(seen.problem.detail) ? seen.problem.detail : [],
    ),
    ...tokenWarnings(reported),
    ...settingWarnings(reported),
    ...certificateWarnings(reported),
    ...backupWarnings(reported),
    ...distanceWarnings(reported),
  ];
}

/** The longest round trip decides the profile. */
function distanceWarnings(reported: readonly Reported[]): readonly string[] {
  return reported
    .flatMap(({ seen }) => (seen.ok ? (seen.value.distance ?? []) : []))
    .sort((one, other) => other.round_trip_ms - one.round_trip_ms)
    .slice(0, 1)
    .map(({ warning }) => warning);
}

function certificateWarnings(reported: readonly Reported[]): readonly string[] {
  return reported.flatMap(({ node_id, seen }) => {
    if (!seen.ok) return [];
    const { certificate_expires: expires, certificate_file: file } = seen.value.replica;
    if (expires === undefined || Date.parse(expires) > Date.now() + CERTIFICATE_WARNING_MS) return [];
    const day = expires.slice(0, 10);
    // Hosts before 0.10.0 don't report the file.
    const certificate = file === undefined ? "a certificate" : `the certificate ${file}`;
    const verb = Date.parse(expires) > Date.now() ? "expires" : "expired";
    return [`${certificate} on ${node_id} ${verb} on ${day}. To renew it, see docs/security.md#certificates`];
  });
}

/** The leader of the highest term, then the replica that has applied the most log entries. */
function bestFirst(a: ReplicaReport, b: ReplicaReport): number {
  const [leads_a, leads_b] = [a, b].map(({ leadership }) => (leadership.leads ? leadership.term : 0));
  return (leads_b ?? 0) - (leads_a ?? 0) || b.replica.applied - a.replica.applied;
}

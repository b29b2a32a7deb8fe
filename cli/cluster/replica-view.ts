/** Renders the replicas on a terminal, for `status`. */
import { sentence } from "../../process/sentence.ts";
import { availabilityOf } from "../../src/api/availability.ts";
import type { Health, Status } from "../../src/api/cluster.ts";
import type { Overview } from "../../src/api/overview.ts";
import { fittedTable } from "../terminal/fitted-table.ts";
import { type Concern, queueConcerns } from "./concerns.ts";
import { roleOf } from "./replica-role.ts";

export const STOPPED = "stopped";

export type ReplicaReport =
  | { readonly name: string; readonly url: string; readonly status: Status; readonly health: Health }
  | { readonly name: string; readonly url: string; readonly trouble: string };

export function replicasSection(reports: readonly ReplicaReport[], all: readonly Health[]): string {
  const statusCell =
    (field: keyof Status) =>
    (report: ReplicaReport): string | undefined =>
      "status" in report ? String(report.status[field]) : undefined;
  const role = (report: ReplicaReport): string => {
    if ("health" in report) return roleOf(report.health, all);
    return report.trouble === STOPPED ? STOPPED : "unreachable";
  };
  return fittedTable(
    [
      { title: "REPLICA", cell: ({ name }) => name },
      { title: "ROLE", cell: role },
      { title: "TERM", cell: statusCell("current_term") },
      { title: "COMMIT", cell: statusCell("commit_index") },
      { title: "APPLIED", cell: statusCell("applied_index") },
      { title: "LOG", cell: statusCell("log_size"), importance: 1 },
      { title: "PARTITION", cell: statusCell("partition_state") },
      { title: "ADDRESS", cell: ({ url }) => url, importance: 2 },
    ],
    reports,
  );
}

/** @param isLocal Whether this is a local cluster, whose replicas `troika start` can start. */
export function replicaConcerns(reports: readonly ReplicaReport[], isLocal: boolean): readonly Concern[] {
  return reports.flatMap((report): readonly Concern[] => {
    if (!("trouble" in report)) return [];
    const { name, trouble } = report;
    if (trouble !== STOPPED) return [{ title: `${name} is not responding.`, details: [trouble] }];
    return [{ title: `${name} is stopped.`, ...(isLocal && { step: [`start ${name}`, `start ${name}`] }) }];
  });
}

function availabilityConcerns(overview: Overview): readonly Concern[] {
  const { replicas, degraded } = overview;
  const { state } = availabilityOf(overview);
  if (state === "no-quorum") return [{ title: "The cluster has no quorum, so it can't accept writes." }];
  if (state === "no-leader") return [{ title: "The cluster has no leader, so it can't accept writes." }];
  if (degraded === undefined) return [];
  // If a replica isn't responding, that is the reason, and it has its own entry.
  const details = replicas.every((replica) => "role" in replica) ? [sentence(degraded)] : [];
  return [{ title: "The cluster cannot tolerate another failure.", details }];
}

/** Lists the cluster's own warnings, except those about the replicas that {@link replicaConcerns} covers. */
export function clusterConcerns(overview: Overview): readonly Concern[] {
  const { replicas, unresponsive = {}, warnings, refusals = [], file_store_error } = overview;
  const covered = new Set(
    replicas.flatMap((replica) => ("role" in replica ? [] : [replica.detail, unresponsive[replica.node_id]])),
  );
  return [
    ...availabilityConcerns(overview),
    ...(refusals.length === 0 ? [] : [{ title: "New tasks are being rejected.", details: refusals }]),
    ...(file_store_error === undefined
      ? []
      : [{ title: "The file store is unavailable.", details: [file_store_error] }]),
    ...warnings.filter((warning) => !covered.has(warning)).map((text) => ({ title: sentence(text) })),
    ...queueConcerns(overview),
  ];
}

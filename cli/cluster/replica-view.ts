/** Renders the replicas on a terminal, for `status`. */

import type { Health, Status } from "../../src/api/cluster.ts";
import type { FindingCode } from "../../src/api/findings/finding.ts";
import type { Overview } from "../../src/api/overview.ts";
import { fittedTable } from "../terminal/fitted-table.ts";
import { type Concern, forTerminal } from "./concerns.ts";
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

/** `status` reports replicas and workers in more detail, and isn't a monitor that must see everything. */
const LEFT_OUT: readonly FindingCode[] = ["replica-down", "worker-failing", "pools-lost", "partial-view"];

export function clusterConcerns(overview: Overview): readonly Concern[] {
  return overview.findings
    .filter(({ code }) => !LEFT_OUT.includes(code))
    .map((finding) => forTerminal(finding, overview));
}

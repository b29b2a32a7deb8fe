/** `status`: shows replicas and workers. Each replica reports its own status. */

import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import type { Health } from "../../src/api/cluster.ts";
import { plural } from "../../src/api/quantities.ts";
import type { WorkerView } from "../../src/api/workers.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { forTerminal, overviewConcerns, printWithConcerns } from "../cluster/concerns.ts";
import { roleOf } from "../cluster/replica-role.ts";
import {
  clusterConcerns,
  type ReplicaReport,
  replicaConcerns,
  replicasSection,
  STOPPED,
} from "../cluster/replica-view.ts";
import { workerTable } from "../cluster/worker-table.ts";
import { workerConcerns, workersSection } from "../cluster/worker-view.ts";
import { explainError } from "../connection/errors.ts";
import { type TargetFlags, withTarget } from "../connection/flags.ts";
import { requireRunning } from "../connection/running.ts";
import { clientFor, urlOf } from "../connection/target.ts";
import { stateRootOf } from "../system/directories.ts";
import { print, printJson, table } from "../terminal/output.ts";
import { withOutputPolicy } from "./output-policy.ts";

async function fetchReplicaReport(client: Client, name: string, url: string): Promise<ReplicaReport> {
  try {
    const [status, health] = await Promise.all([client.status(name), client.health(name)]);
    return { name, url, status, health };
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return { name, url, trouble: error.code === "replica-stopped" ? STOPPED : explainError(error) };
  }
}

async function fetchWorkers(client: Client): Promise<readonly WorkerView[] | string> {
  try {
    return (await client.workers.list({ consistency: "stale", limit: 500, retry_for_ms: 0 })).items;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return explainError(error);
  }
}

function replicaRow(report: ReplicaReport, all: readonly Health[]): readonly string[] {
  if (!("status" in report)) return [report.name, report.trouble, "", "", "", "", "", report.url];
  const { status, health } = report;
  return [
    report.name,
    roleOf(health, all),
    String(status.current_term),
    String(status.commit_index),
    String(status.applied_index),
    String(status.log_size),
    status.partition_state,
    report.url,
  ];
}

/**
 * Lists a remote cluster's replicas with their paths on the router, since clients can't use the peer
 * addresses.
 */
async function membersOf(
  client: Client,
): Promise<readonly { readonly name: string; readonly url: string }[]> {
  const { members } = await client.cluster.get();
  return members.map(({ node_id }) => ({ name: node_id, url: `/replicas/${node_id}` }));
}

async function showStatus(target: TargetFlags): Promise<void> {
  const client = clientFor(target, 0);
  const isLocal = urlOf(target) === undefined;
  const members = isLocal
    ? requireRunning(stateRootOf(target), target.replicas).members
    : await membersOf(client);
  const [reports, workers] = await Promise.all([
    Promise.all(members.map(({ name, url }) => fetchReplicaReport(client, name, url))),
    fetchWorkers(client),
  ]);
  if (target.json) return printJson({ replicas: reports, workers });
  const healths = reports.flatMap((report) => ("health" in report ? [report.health] : []));
  if (process.stdout.isTTY) {
    const isListed = typeof workers !== "string";
    const concerns = [
      ...replicaConcerns(reports, isLocal),
      ...(await overviewConcerns(client, clusterConcerns)),
      ...(isListed
        ? workerConcerns(workers)
        : [{ title: "The list of workers is unavailable.", details: [workers] }]),
    ];
    const sections = [replicasSection(reports, healths), isListed ? workersSection(workers) : ""];
    return printWithConcerns(concerns, sections, target);
  }
  console.log(
    table([
      ["REPLICA", "ROLE", "TERM", "COMMIT", "APPLIED", "LOG", "PARTITION", "ADDRESS"],
      ...reports.map((report) => replicaRow(report, healths)),
    ]),
  );
  console.log();
  if (typeof workers === "string") print(`The list of workers is unavailable: ${workers}`);
  else console.log(workerTable(workers));
  // These come last, so that scripts find the tables where they expect them.
  const concerns = await overviewConcerns(client, clusterConcerns);
  if (concerns.length === 0) return;
  console.log();
  printWithConcerns(concerns, [], target);
}

/** Prints only what needs attention, and fails if any of it is urgent. */
async function checkStatus(target: TargetFlags): Promise<void> {
  const overview = await clientFor(target).overview();
  const { findings } = overview;
  const concerns = findings.map((finding) => forTerminal(finding, overview));
  if (target.json) printJson({ concerns: findings });
  else if (concerns.length > 0) printWithConcerns(concerns, [], target);
  const urgent = findings.filter((finding) => finding.urgent).length;
  if (urgent > 0) throw new Problem(`${plural(urgent, "problem needs", "problems need")} attention.`);
  if (!target.json) print(concerns.length === 0 ? "Nothing needs attention." : "Nothing is urgent.");
}

export function statusCommand(command: Command): void {
  withOutputPolicy(command, "reads");
  withTarget(command)
    .option("--check", "list only what needs attention, and exit with code 1 if any of it is urgent")
    .action(({ check, ...target }: TargetFlags & { readonly check?: boolean }) =>
      check ? checkStatus(target) : showStatus(target),
    );
}

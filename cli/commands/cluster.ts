/** `cluster`: shows the health of the cluster and of each replica. */
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import type { Health } from "../../src/api/cluster.ts";
import type { ClusterView } from "../../src/api/members.ts";
import type { Overview } from "../../src/api/overview.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { type TargetFlags, withTarget } from "../flags.ts";
import { addMemberVerbs } from "./members.ts";
import { print, printJson, table } from "./output.ts";
import { roleOf } from "./replica-role.ts";
import { clientFor, orProblem } from "./target.ts";

type View =
  | { readonly name: string; readonly health: Health }
  | { readonly name: string; readonly trouble: string };

const TROUBLE: Readonly<Record<string, string>> = {
  "replica-stopped": "stopped",
  "replica-unreachable": "does not answer",
};

async function viewOf(client: Client, name: string): Promise<View> {
  try {
    return { name, health: await client.health(name) };
  } catch (error) {
    if (!(error instanceof ClientError) || error.code === "unreachable") throw error;
    return { name, trouble: TROUBLE[error.code] ?? error.message };
  }
}

/** The cluster's health is that of its leader. The summary also names unwell replicas, for an operator who stops one after the other. */
function summaryOf(
  { status, reason }: Health,
  { degraded, warnings }: ClusterView,
  views: readonly View[],
): string {
  if (typeof reason === "string") return `${status}: ${reason}`;
  if (status !== "healthy") return status;
  if (views.length === 0)
    return `unhealthy: the replica that answered knows no members (${warnings.join("; ")})`;
  const others = views.filter((view) => !("health" in view) || view.health.status !== "healthy");
  if (others.length === 0)
    return degraded === undefined ? status : `degraded: no further replica may fail, because ${degraded}`;
  const names = others.map(({ name }) => name).join(", ");
  return `degraded: the cluster accepts writes, but ${names} ${others.length === 1 ? "is" : "are"} not healthy`;
}

function groupRows({ members }: ClusterView, views: readonly View[]): readonly (readonly string[])[] {
  const healths = views.flatMap((view) => ("health" in view ? [view.health] : []));
  return members.map(({ node_id, role, region, match_index }, at) => {
    const view = views[at];
    const known = [region ?? "", match_index === null ? "" : String(match_index)];
    if (view === undefined || !("health" in view)) return [node_id, view?.trouble ?? role, "", "", ...known];
    const { raft, status } = view.health;
    // The new replica of this name answers. The old one is a member until the new one is promoted.
    const isReplaced = role !== "learner" && raft.role === "learner";
    if (isReplaced) return [node_id, "being replaced", "", "", ...known];
    const shown = role === "learner" ? role : roleOf(view.health, healths);
    return [node_id, shown, String(raft.term), status, ...known];
  });
}

/** Says how many more failures the group tolerates now, because the figure for a complete group misleads while a replica is down. */
function toleranceLine({ voters, quorum, failure_tolerance, failures_tolerated_now }: ClusterView): string {
  const tolerated = Math.max(0, failures_tolerated_now ?? failure_tolerance ?? 0);
  return `${voters} voters, quorum ${quorum}, tolerates ${tolerated === 0 ? "no" : tolerated} ${tolerated === 1 ? "failure" : "failures"}${tolerated < (failure_tolerance ?? 0) ? " now" : ""}`;
}

async function showCluster({
  json,
  check,
  ...target
}: TargetFlags & { readonly check: boolean }): Promise<void> {
  const client = clientFor(target, 0);
  const what = "The cluster cannot be shown";
  const [health, group] = await orProblem(what, Promise.all([client.health(), client.cluster.get()]));
  const replicas = await orProblem(
    what,
    Promise.all(group.members.map(({ node_id }) => viewOf(client, node_id))),
  );
  if (json) printJson({ health, group, replicas });
  else {
    // The health of the replicas is shown also if the cluster gives no overview.
    const overview = await client.overview().catch(() => undefined);
    printCluster(health, group, replicas, overview?.fleet);
  }
  const summary = summaryOf(health, group, replicas);
  if (check && summary !== "healthy") throw new Problem(`The cluster is ${summary}.`);
}

function printCluster(
  health: Health,
  group: ClusterView,
  replicas: readonly View[],
  fleet: Overview["fleet"],
): void {
  print(summaryOf(health, group, replicas));
  if (fleet !== undefined) {
    const { pools, busy, slots } = fleet;
    console.log(`${pools} ${pools === 1 ? "pool" : "pools"} active, ${busy} of ${slots} slots busy`);
  }
  if (group.voters !== undefined && health.status !== "unhealthy") console.log(toleranceLine(group));
  for (const warning of group.warnings) print(`warning: ${warning}`);
  for (const view of replicas) {
    const reason = "health" in view ? view.health.reason : undefined;
    // The first line has the reason of the whole cluster.
    if (typeof reason === "string" && reason !== health.reason) print(`warning: ${view.name}: ${reason}`);
  }
  console.log();
  console.log(
    table([["REPLICA", "ROLE", "TERM", "HEALTH", "REGION", "MATCH"], ...groupRows(group, replicas)]),
  );
}

export function clusterCommand(command: Command): void {
  withTarget(command).option("--check", "end with exit code 1 unless all are healthy").action(showCluster);
  addMemberVerbs(command);
}

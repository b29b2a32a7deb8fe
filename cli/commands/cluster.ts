/** `cluster`: shows the health of the cluster and of each replica. */
import type { Command } from "commander";
import { Problem } from "../../process/problem.ts";
import { absentPoolsText } from "../../src/api/blockers.ts";
import type { ClusterView } from "../../src/api/members.ts";
import type { Client } from "../../src/client/index.ts";
import { endsWithHost } from "../../src/config/installer-tokens.ts";
import { oldHostsWarning } from "../../src/config/old-hosts.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { type SuccessfulSurvey, summaryAt, survey, verdictOf } from "../cluster/cluster-survey.ts";
import { roleOf } from "../cluster/replica-role.ts";
import { type TargetFlags, withTarget } from "../connection/flags.ts";
import { clientFor, urlsOf } from "../connection/target.ts";
import type { PublicName } from "../install/public-check.ts";
import { installationOf } from "../system/paths.ts";
import { print, printJson, table } from "../terminal/output.ts";
import { addMemberCommands } from "./members.ts";
import { withOutputPolicy } from "./output-policy.ts";

const isOnHosts = (members: ClusterView["members"]): boolean =>
  members.some(({ address }) => URL.canParse(address ?? ""));

function groupRows({
  group: { members },
  availability,
  replicas: views,
}: SuccessfulSurvey): readonly (readonly string[])[] {
  const healths = views.flatMap((view) => ("health" in view ? [view.health] : []));
  return members.map(({ node_id, role, region, address, match_index }, at) => {
    const view = views[at];
    const known = [
      (isOnHosts(members) ? address : region) ?? "",
      match_index === null ? "" : String(match_index),
    ];
    if (view === undefined || !("health" in view)) return [node_id, view?.trouble ?? role, "", "", ...known];
    const { raft, status } = view.health;
    // During a replacement, the new replica responds as a learner, while the old one remains a voter until
    // the promotion.
    const isReplaced = role !== "learner" && raft.role === "learner";
    if (isReplaced) return [node_id, "being replaced", "", "", ...known];
    const shown = role === "learner" ? role : roleOf(view.health, healths);
    // An idle leader keeps its role even if it has lost its quorum.
    const isDeposed = shown === "leader" && !("leader" in availability && availability.leader === node_id);
    return [node_id, isDeposed ? "responding" : shown, String(raft.term), status, ...known];
  });
}

/**
 * Describes the quorum and how many more failures the cluster can tolerate right now. The nominal figure
 * would be misleading while a replica is down.
 */
export function toleranceLine(
  { voters, quorum, failure_tolerance }: Pick<ClusterView, "voters" | "quorum" | "failure_tolerance">,
  tolerated: number,
): string {
  return `${voters} ${voters === 1 ? "voter" : "voters"}, quorum ${quorum}, tolerates ${tolerated === 0 ? "no" : tolerated} ${tolerated === 1 ? "failure" : "failures"}${tolerated < (failure_tolerance ?? 0) ? " now" : ""}`;
}

async function showCluster({
  json,
  check,
  ...target
}: TargetFlags & { readonly check: boolean }): Promise<void> {
  const paths = installationOf(process.env.TROIKA_TOKEN_FILE);
  // Load these checks only on a host, because their modules take longer to load than the rest of the command.
  const host = paths && (await (await import("../install/host-checks.ts")).checkHost(paths));
  // Filter out the old cluster's hosts first, so that we never send them a token.
  const old = host?.old ?? [];
  const urls = urlsOf(target).filter((url) => !old.includes(url.replace(/\/$/, "")));
  const clientAt = (url: string): Client => clientFor({ ...target, url }, 0);
  const all = await Promise.all(urls.map((url) => survey(url, clientAt(url))));
  const responded = all.filter((seen) => seen.error === undefined);
  const shown = responded.find(({ health }) => health.status === "healthy") ?? responded[0];
  if (shown === undefined) {
    if (old.length > 0) throw new Problem(`The cluster is unhealthy: ${printable(oldHostsWarning(old))}.`);
    const failed = all.find(({ error }) => error?.code !== "unreachable") ?? all[0];
    throw failed?.error;
  }
  const session = all.some(({ error }) => error?.code === "unauthorized")
    ? await clientAt(shown.url)
        .session()
        .catch(() => undefined)
    : undefined;
  const { summary: own, warnings } = verdictOf(shown, all, endsWithHost(session?.token ?? ""));
  const summary = old.length === 0 ? own : `unhealthy: ${oldHostsWarning(old)}`;
  const names = await host?.publicNames(shown.health.raft?.founding_id);
  if (json) {
    const { health, group, availability, replicas } = shown;
    const addresses = all.map((seen) => ({
      url: seen.url,
      summary: summaryAt(seen),
      founding_id: seen.health?.raft?.founding_id,
      error: seen.error?.code,
    }));
    printJson({ health, group, replicas, summary, availability, addresses, public_names: names });
  } else {
    print(summary);
    const others = shown.group.warnings.filter((warning) => !summary.endsWith(warning));
    printCluster(shown, [...warnings, ...others], names ?? []);
  }
  if (check && summary !== "healthy") throw new Problem(`The cluster is ${printable(summary)}.`);
}

function printCluster(
  shown: SuccessfulSurvey,
  warnings: readonly string[],
  names: readonly PublicName[],
): void {
  const { health, group, overview, availability, replicas } = shown;
  const { fleet, applied_at } = overview ?? {};
  if (fleet !== undefined) {
    const { busy, slots } = fleet;
    const pools = fleet.pools - (fleet.draining_pools ?? 0);
    const absent = absentPoolsText(fleet);
    console.log(
      `${pools} ${pools === 1 ? "pool" : "pools"} active, ${busy} of ${slots} slots busy${absent ? `; ${absent}` : ""}`,
    );
  }
  if ("tolerated" in availability) console.log(toleranceLine(group, availability.tolerated));
  if (availability.state === "idle")
    console.log(
      `idle${applied_at ? ` since ${applied_at}` : ""}: a quorum of replicas responds, and the next request wakes them`,
    );
  for (const name of names)
    print(
      "host" in name
        ? `${name.url} leads to ${name.host}`
        : `warning: clients may be unable to use ${name.url}: ${name.problem}`,
    );
  for (const warning of warnings) print(`warning: ${warning}`);
  for (const view of replicas) {
    const reason = "health" in view ? view.health.reason : undefined;
    // Skip the cluster-wide reason, which is already in the summary line.
    if (typeof reason === "string" && reason !== health.reason) print(`warning: ${view.name}: ${reason}`);
  }
  console.log();
  const locationHeading = isOnHosts(group.members) ? "ADDRESS" : "REGION";
  console.log(table([["REPLICA", "ROLE", "TERM", "HEALTH", locationHeading, "MATCH"], ...groupRows(shown)]));
}

export function clusterCommand(command: Command): void {
  withOutputPolicy(command, "reads");
  withTarget(command)
    .option(
      "--check",
      "exit with code 1 unless all addresses lead to one healthy cluster that accepts tasks and operations",
    )
    .action(showCluster);
  addMemberCommands(command);
}

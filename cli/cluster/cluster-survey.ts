/**
 * Checks each of a cluster's addresses separately. A client with failover would hide problems by using the
 * first one that responds.
 */
import { type Availability, availabilityOf } from "../../src/api/availability.ts";
import type { Health } from "../../src/api/cluster.ts";
import type { ClusterView } from "../../src/api/members.ts";
import type { Overview } from "../../src/api/overview.ts";
import { describeReleaseMix } from "../../src/api/release-mix.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { explainError } from "../connection/errors.ts";

export type View =
  { readonly name: string; readonly health: Health } | { readonly name: string; readonly trouble: string };

export interface SuccessfulSurvey {
  readonly url: string;
  readonly health: Health;
  readonly group: ClusterView;
  /** Undefined if the request for it failed. The replicas' health is worth showing even then. */
  readonly overview: Overview | undefined;
  readonly availability: Availability;
  readonly replicas: readonly View[];
  readonly error?: undefined;
}

/**
 * The result of checking one address. `health` can be present even if our token was rejected, because that
 * endpoint needs no token.
 */
export type Survey =
  | SuccessfulSurvey
  | { readonly url: string; readonly health: Health | undefined; readonly error: ClientError };

const ERROR_LABELS: Readonly<Record<string, string>> = {
  "replica-stopped": "stopped",
  "replica-unreachable": "does not respond",
  "certificate-expired": "certificate expired",
  "wrong-key": "wrong key or CA",
};

async function viewOf(client: Client, name: string, overview: Overview | undefined): Promise<View> {
  try {
    return { name, health: await client.health(name) };
  } catch (error) {
    if (!(error instanceof ClientError) || error.code === "unreachable") throw error;
    const seen = overview?.replicas.find(({ node_id }) => node_id === name);
    const mismatch = seen && "mismatch" in seen ? seen.mismatch : undefined;
    return { name, trouble: ERROR_LABELS[mismatch ?? error.code] ?? error.message };
  }
}

/**
 * Fetches the health of the cluster and its replicas through one address.
 * @param client A client configured with only `url`.
 */
export async function survey(url: string, client: Client): Promise<Survey> {
  const healthRequest = client.health();
  try {
    const [health, group, overview] = await Promise.all([
      healthRequest,
      client.cluster.get(),
      client.overview().catch(() => undefined),
    ]);
    const replicas = await Promise.all(group.members.map(({ node_id }) => viewOf(client, node_id, overview)));
    const availability: Availability = overview
      ? availabilityOf(overview)
      : { state: "unknown", leader: group.leader ?? undefined };
    return { url, health, group, overview, availability, replicas };
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return { url, health: await healthRequest.catch(() => undefined), error };
  }
}

/** Returns a message if the addresses lead to different clusters. */
export function describeSplit(seen: readonly Pick<Survey, "url" | "health">[]): string | undefined {
  const urls = new Map<string, readonly string[]>();
  for (const { url, health } of seen) {
    // If no replica responded, the health report contains only a status and a reason.
    const founding = health?.raft?.founding_id;
    if (founding !== undefined) urls.set(founding, [...(urls.get(founding) ?? []), url]);
  }
  if (urls.size < 2) return undefined;
  const parts = Array.from(urls, ([founding, all]) => `cluster ${founding} at ${all.join(" and ")}`);
  return `the addresses lead to different clusters (${parts.join(", ")}), and each knows only its own tasks`;
}

/**
 * Returns a message if healthy addresses disagree about the membership. A host restored from an old disk
 * image has the right `founding_id`, but may be leading a separate cluster.
 */
function describeFork(all: readonly Survey[]): string | undefined {
  const healthy = all
    .filter((seen) => seen.error === undefined)
    .filter((seen) => summaryOf(seen) === "healthy");
  const namesAt = ({ group }: SuccessfulSurvey): string =>
    group.members
      .map(({ node_id }) => node_id)
      .sort()
      .join(", ");
  if (new Set(healthy.map(namesAt)).size < 2) return undefined;
  const parts = healthy.map((seen) => `${namesAt(seen)} at ${seen.url}`);
  return `the addresses lead to clusters with different members (${parts.join("; ")})`;
}

function statusOf({ status, reason }: Health): string {
  return typeof reason === "string" ? `${status}: ${reason}` : status;
}

/**
 * Summarizes the cluster's health. The reported status reflects only the leader, so we also list unhealthy
 * replicas, which an operator needs to know during a rolling restart.
 */
function summaryOf({ health, group, overview, availability: { state }, replicas }: SuccessfulSurvey): string {
  const mix = overview && describeReleaseMix(overview);
  if (mix !== undefined) return `unhealthy: ${mix}`;
  const { degraded, warnings, file_store_error, operation_store_error } = group;
  // An outage of the file store is listed last.
  const refusals = (group.refusals ?? []).slice(0, file_store_error === undefined ? undefined : -1);
  if (state === "no-quorum" && health.status !== "unhealthy")
    return "unhealthy: a quorum of replicas cannot be reached";
  if (statusOf(health) !== "healthy") return statusOf(health);
  if (state === "no-leader") return "degraded: there is no leader with a quorum";
  if (replicas.length === 0)
    return `unhealthy: the replica that responded doesn't belong to a cluster (${warnings.join("; ")})`;
  const others = replicas.filter((view) => !("health" in view) || view.health.status !== "healthy");
  const unhealthy = `${others.map(({ name }) => name).join(", ")} ${others.length === 1 ? "is" : "are"} not healthy`;
  const failures = [
    ...(refusals.length > 0 ? [`new tasks are rejected, because ${refusals.join("; and because ")}`] : []),
    ...(file_store_error ? [`files cannot be stored or read, because ${file_store_error}`] : []),
    ...(operation_store_error ? [operation_store_error] : []),
  ];
  if (failures.length > 0)
    return `degraded: ${[...(others.length > 0 ? [unhealthy] : []), ...failures].join(", and ")}`;
  if (others.length > 0)
    return `degraded: ${state === "available" ? "the cluster accepts writes, but " : ""}${unhealthy}`;
  return degraded === undefined
    ? "healthy"
    : `degraded: the cluster cannot tolerate another failure, because ${degraded}`;
}

/**
 * Summarizes the health seen at one address. A rejected token alone isn't a failure, because a new token file
 * is rolled out one host at a time.
 */
export function summaryAt(seen: Survey): string {
  if (seen.error === undefined) return summaryOf(seen);
  if (seen.error.code === "unauthorized" && seen.health !== undefined) return statusOf(seen.health);
  return `not usable: ${explainError(seen.error)}`;
}

/**
 * Combines the results from all addresses into a summary and warnings.
 * @param shown The address whose details will be printed.
 * @param isHostToken Whether the token belongs to a single host, so that the others are expected to
 *   reject it.
 */
export function verdictOf(
  shown: SuccessfulSurvey,
  all: readonly Survey[],
  isHostToken = false,
): { readonly summary: string; readonly warnings: readonly string[] } {
  const own = summaryAt(shown);
  const differing = all.filter((seen) => ![own, "healthy"].includes(summaryAt(seen)));
  const warnings = [
    ...differing.map((seen) => `at ${seen.url}, the cluster is ${summaryAt(seen)}`),
    ...all
      .filter(({ error }) => error?.code === "unauthorized" && !isHostToken)
      .map(({ url }) => `${url} rejects this token, which ${shown.url} accepts`),
  ];
  // Check the replicas too, since a peer address can also lead to a different cluster.
  const members = shown.replicas.flatMap((view) => ("health" in view ? [{ ...view, url: view.name }] : []));
  const split = describeSplit(all) ?? describeSplit(members) ?? describeFork(all);
  if (split !== undefined) return { summary: `unhealthy: ${split}`, warnings };
  if (own !== "healthy" || differing.length === 0) return { summary: own, warnings };
  const urls = differing.map(({ url }) => url).join(" and ");
  return { summary: `degraded: the replicas are healthy, but the check fails at ${urls}`, warnings };
}

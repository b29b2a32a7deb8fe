/** Fetches the health, status or metrics of the cluster from the replica that is best placed to report them. */
import { type Problem, problem, type Result } from "../../api/problem.ts";
import type { Observations } from "../../protocol/rpc.ts";
import type { Cluster } from "../cluster-client/cluster-client.ts";
import type { Found } from "../cluster-client/find-leader.ts";
import type { RequestContext } from "../route.ts";

/**
 * The timeout for the first attempt to fetch the leader's metrics. Autoscalers wait only three seconds, so
 * after this we try the other replicas before retrying the leader.
 */
const METRICS_FIRST_MS = 800;

/**
 * Fetches a status report from the leader, or from any responsive replica if there is no leader. Under
 * `/replicas/{id}`, it queries only that replica.
 */
export async function observe<What extends keyof Observations>(
  context: RequestContext,
  what: What,
): Promise<Result<Observations[What]>> {
  const { cluster, replica } = context;
  if (replica !== undefined) return cluster.observe(replica, what);
  return observeFound(cluster, await cluster.leadership(), what);
}

/** If the replica that the probe found isn't part of any cluster, returns the reason. */
export async function absenceOf(cluster: Cluster, found: Found | undefined): Promise<string | undefined> {
  if (found === undefined || found.term > 0) return undefined;
  const health = await cluster.observe(found.name, "health");
  return health.ok && typeof health.value.reason === "string" ? health.value.reason : undefined;
}

async function observeFound<What extends keyof Observations>(
  cluster: Cluster,
  found: Found | undefined,
  what: What,
): Promise<Result<Observations[What]>> {
  // Start with the replica that responded to the probe. A leader that we only heard about from others didn't
  // respond, and would probably time out again.
  const first = found === undefined ? [] : [found.name];
  const names = [...new Set([...first, ...cluster.names])];
  if (what === "metrics" && found !== undefined) {
    const view = await cluster.observe(found.name, what, METRICS_FIRST_MS);
    if (view.ok) return view;
    names.push(...names.splice(0, 1));
  }
  let failure: Problem | undefined;
  for (const name of names) {
    const view = await cluster.observe(name, what);
    if (view.ok) return view;
    failure = view.problem;
  }
  return { ok: false, problem: failure ?? problem("no-leader", "no replica is responding") };
}

/**
 * Returns the cluster's health. An idle replica doesn't notice when the others fail, so we override its
 * status if the router's probe couldn't reach a quorum.
 */
export async function clusterHealth(cluster: Cluster): Promise<Result<Observations["health"]>> {
  const found = await cluster.leadership();
  const view = await observeFound(cluster, found, "health");
  if (!view.ok || found?.minority !== true || view.value.raft.asleep !== true) return view;
  return {
    ok: true,
    value: { ...view.value, status: "unhealthy", reason: "a quorum of replicas cannot be reached" },
  };
}

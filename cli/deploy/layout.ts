/** The scripts that a cluster has on Cloudflare before a deployment. */
import { Problem } from "../../process/problem.ts";
import { scriptsOf } from "../worker/scripts.ts";
import type { Deployed, ReadDeployed } from "./deployed.ts";

export interface Layout {
  /**
   * The number of scripts. This includes every script that the main one has a binding to, because any of them
   * may contain a replica.
   */
  readonly replicas: number;
  /** The scripts that are already deployed, keyed by name. */
  readonly existing: ReadonlyMap<string, Deployed>;
}

/**
 * Looks up all of a cluster's scripts.
 * @param configured The number of scripts that the configuration calls for.
 */
export async function readLayout(read: ReadDeployed, name: string, configured: number): Promise<Layout> {
  const first = await read(name);
  const bound = (first?.replicas ?? []).map((binding) => Number(/\d+$/.exec(binding) ?? 1));
  const replicas = Math.max(configured, ...bound);
  const existing = new Map(first && [[name, first]]);
  for (const script of scriptsOf(name, replicas).slice(1)) {
    const deployed = await read(script.name);
    if (deployed !== undefined) existing.set(script.name, deployed);
  }
  return { replicas, existing };
}

/** Returns the cluster's deployed `PEERS` setting, if any of its scripts has one. */
export function deployedPeers({ existing }: Layout, clusterId: string): string | undefined {
  return scriptsWith(existing, clusterId).find(({ vars }) => vars.PEERS)?.vars.PEERS;
}

/**
 * Checks whether the cluster is fully deployed, in a single script or in several. If it isn't, `--first` is
 * allowed to create it, resume an interrupted deployment, or restore bindings that `wrangler deploy` removed.
 */
export function isBootstrapped(layout: Layout, clusterId: string): boolean {
  const own = scriptsWith(layout.existing, clusterId);
  if (deployedPeers(layout, clusterId) === undefined) return own.length > 0;
  return own.filter(({ replicas }) => replicas.length >= layout.replicas).length === layout.replicas;
}

/**
 * Rejects a change of jurisdiction, because the replicas' names would then resolve to different, empty
 * Durable Objects.
 */
export function requireSameJurisdiction(
  { existing }: Layout,
  clusterId: string,
  wanted: string | undefined,
): void {
  for (const { vars } of scriptsWith(existing, clusterId)) {
    const deployed = vars.JURISDICTION?.trim() || undefined;
    if (deployed === wanted) continue;
    throw new Problem(
      `The cluster ${clusterId} runs ${deployed === undefined ? "without JURISDICTION" : `with JURISDICTION=${deployed}`}, and that setting can't be changed. To move the data, export it, deploy with a new CLUSTER_ID, and import it. Nothing was deployed.`,
    );
  }
}

/**
 * Returns the scripts that belong to this cluster. Skips those without bindings, which `wrangler secret` can
 * create.
 */
function scriptsWith(existing: Layout["existing"], clusterId: string): readonly Deployed[] {
  return [...existing.values()].filter(
    ({ replicas, vars }) => replicas.length > 0 && (vars.CLUSTER_ID || "troika") === clusterId,
  );
}

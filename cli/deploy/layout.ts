/** The scripts that a cluster has on Cloudflare before a deployment. */
import { Problem } from "../../process/problem.ts";
import { scriptsOf } from "../worker/scripts.ts";
import type { Deployed, ReadDeployed } from "./deployed.ts";

export interface Layout {
  /** Number of scripts. It never falls below what is bound, because a member may be in any of them. */
  readonly replicas: number;
  /** The scripts that are deployed already, by name. */
  readonly existing: ReadonlyMap<string, Deployed>;
}

/** @param configured number of scripts that the configuration asks for */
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

/** `PEERS` of this cluster, if one of its scripts has it. */
export function deployedPeers({ existing }: Layout, cluster_id: string): string | undefined {
  return scriptsWith(existing, cluster_id).find(({ vars }) => vars.PEERS)?.vars.PEERS;
}

/**
 * Whether the cluster is whole, in one script or in all. Otherwise `--first` may run: it creates the cluster, continues where it
 * was interrupted, or restores bindings that `wrangler deploy` has removed.
 */
export function isBootstrapped(layout: Layout, cluster_id: string): boolean {
  const own = scriptsWith(layout.existing, cluster_id);
  if (deployedPeers(layout, cluster_id) === undefined) return own.length > 0;
  return own.filter(({ replicas }) => replicas.length >= layout.replicas).length === layout.replicas;
}

/** In another jurisdiction, the same names mean other objects, which are empty. */
export function requireSameJurisdiction(
  { existing }: Layout,
  cluster_id: string,
  wanted: string | undefined,
): void {
  for (const { vars } of scriptsWith(existing, cluster_id)) {
    const deployed = vars.JURISDICTION?.trim() || undefined;
    if (deployed === wanted) continue;
    throw new Problem(
      `The cluster ${cluster_id} runs ${deployed === undefined ? "without JURISDICTION" : `with JURISDICTION=${deployed}`}, and that setting can't be changed. To move the data, export it, deploy with a new CLUSTER_ID, and import it. Nothing was deployed.`,
    );
  }
}

/** `wrangler secret` creates a script without bindings. */
function scriptsWith(existing: Layout["existing"], cluster_id: string): readonly Deployed[] {
  return [...existing.values()].filter(
    ({ replicas, vars }) => replicas.length > 0 && (vars.CLUSTER_ID || "troika") === cluster_id,
  );
}

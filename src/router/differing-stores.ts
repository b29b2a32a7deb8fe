/** Compares this host's file store with those of the other members. Each comparison writes to the bucket, so its result is kept for a while. */
import type { Configuration } from "../config/configuration.ts";
import { FINDING_MS, storeDifference } from "../files/same-store.ts";
import type { Reported } from "./cluster-client/cluster-client.ts";
import { isRecent } from "./recent.ts";
import type { RequestContext } from "./route.ts";

/** A check must see the store as it is now. */
export const CHECK_MS = 5_000;
/** A dashboard asks all day. A change of a host's store needs a restart, which ends the kept result anyway. */
export const DASHBOARD_MS = 3_600_000;

interface Comparison {
  readonly processes: string;
  readonly at: number;
  readonly difference: string | undefined;
  readonly is_split: boolean;
}

interface Stores {
  readonly refusals: readonly string[];
  /** A host is known to have another store, and not only to have trouble with the same one. */
  readonly is_split: boolean;
}

const comparisons = new WeakMap<Configuration, Comparison>();

/** @param agreement_ms how long the result counts that no store differs */
export async function differingStores(
  { configuration, cluster }: Pick<RequestContext, "configuration" | "cluster">,
  reported: readonly Reported[],
  agreement_ms: number,
): Promise<Stores> {
  const own = configuration.hosts?.own;
  const others = reported.flatMap(({ node_id, seen }) =>
    seen.ok && seen.value.process_id !== undefined && node_id !== own
      ? { node_id, process_id: seen.value.process_id }
      : [],
  );
  if (own === undefined || others.length === 0) return { refusals: [], is_split: false };
  const processes = others.map(({ process_id }) => process_id).join();
  let known = comparisons.get(configuration);
  if (known?.processes !== processes || !isRecent(known.at, known.difference ? CHECK_MS : agreement_ms)) {
    const silent: string[] = [];
    let is_split = false;
    const names = others.map(({ node_id }) => node_id);
    const difference = await storeDifference(configuration, own, names, async (name, probe) => {
      const finding = await cluster.findProbe(name, probe, FINDING_MS);
      if (finding === undefined) silent.push(name);
      is_split ||= finding?.type === "other" || (finding?.type === "none" && probe !== null);
      return finding;
    });
    const unknown = silent.length === 0 ? undefined : `${silent.join(" and ")} did not confirm it in time`;
    known = { processes, at: Date.now(), difference: difference ?? unknown, is_split };
    comparisons.set(configuration, known);
  }
  const { difference, is_split } = known;
  return {
    refusals: difference === undefined ? [] : [`their files need one store, and ${difference}`],
    is_split,
  };
}

/**
 * Finds out which circuits have waiting tasks, for a pool that can't offer all of its circuits at the same
 * time. It uses the cluster's overview, because reading that doesn't wake an idle cluster.
 */
import type { Client } from "../../../src/client/index.ts";

export interface Waiting {
  /** How long the oldest runnable task has been waiting. */
  readonly waited_ms: number;
  /** Whether other workers can take all of these tasks. */
  readonly has_provers: boolean;
}

export interface CircuitDemand {
  /** The circuits that have tasks ready to run. */
  readonly waiting: ReadonlyMap<string, Waiting>;
  /** Whether the overview may have omitted circuits that have tasks. */
  readonly is_partial: boolean;
}

/** If the overview is partial, each poll also queries the tasks of up to this many omitted circuits. */
const LOOKUPS_MAX = 10;

/**
 * Creates a function that polls the cluster for waiting tasks. It takes the names of the circuits that the
 * pool isn't currently offering.
 */
export function demandReader(
  client: Client,
  signal: AbortSignal,
): (unoffered: readonly string[]) => Promise<CircuitDemand> {
  const options = { signal, retry_for_ms: 0 };
  let cursor = 0;
  return async (unoffered) => {
    const { now, circuits, circuits_omitted } = await client.overview(options);
    const waiting = new Map<string, Waiting>();
    // A pool's token always gets this list, unless no replica has responded.
    if (circuits === undefined) return { waiting, is_partial: false };
    const since = (time: string) => Date.parse(now) - Date.parse(time);
    for (const [name, { waiting_since, paused, provers, unmatched, repair }] of Object.entries(circuits))
      if (waiting_since !== undefined && !paused)
        waiting.set(name, {
          waited_ms: since(waiting_since),
          has_provers: provers > 0 && !unmatched && !repair,
        });
    // The overview lists the busiest circuits. If it includes an idle one, the omitted circuits must be idle
    // too.
    const isPartial =
      circuits_omitted !== undefined && Object.values(circuits).every((one) => one.waiting + one.leased > 0);
    const unlisted = isPartial ? unoffered.filter((name) => !Object.hasOwn(circuits, name)) : [];
    for (let left = Math.min(LOOKUPS_MAX, unlisted.length); left > 0; left--) {
      const circuit = unlisted[cursor++ % unlisted.length] ?? "";
      const [task] = (await client.tasks.list({ ...options, circuit, status: "pending", limit: 1 })).items;
      if (task !== undefined && !task.paused)
        waiting.set(circuit, {
          waited_ms: since(task.created_at),
          has_provers: task.waiting?.for === "turn",
        });
    }
    return { waiting, is_partial: isPartial };
  };
}

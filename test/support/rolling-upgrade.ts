/** Upgrades three hosts one after the other, as docs/upgrade.md describes, under a steady, mixed load. */

import { longestGap, REPLICAS } from "./cluster-controller.ts";
import { type BuiltWorker, ENTRY, type Hosts } from "./hosts.ts";
import { pause } from "./load/clients.ts";
import { type Findings, type LoadOptions, startLoad } from "./load/load.ts";

/** The delay between upgrades. It is longer than a client's retry delay. */
const BETWEEN_MS = 700;

export interface Upgraded extends Findings {
  /** The longest time between two acknowledged writes. */
  readonly gap_ms: number;
}

export async function rollingUpgrade(
  { hosts, group }: Hosts,
  newer: BuiltWorker,
  clients: Pick<LoadOptions, "writers" | "readers">,
): Promise<Upgraded> {
  const routerOf = (replica: string) => hosts.get(replica)?.url ?? group.url;
  const others = REPLICAS.filter((name) => name !== ENTRY).map(routerOf);
  const addresses = { url: group.url, others, replicas: REPLICAS, routerOf };
  const load = await startLoad({ ...addresses, ...clients, name: "load", pause_ms: 20 });
  await pause(BETWEEN_MS);
  for (const host of hosts.values()) {
    await host.stop();
    await host.start(newer);
    await group.ready();
    await pause(BETWEEN_MS);
  }
  const gapMs = longestGap(load.acknowledged);
  return { ...(await load.stop()), gap_ms: gapMs };
}

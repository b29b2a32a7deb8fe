/** Controls the three replicas under test: finds the leader, checks their health and causes failures. */
import type { FaultAction } from "../../src/api/cluster.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { eventually } from "./eventually.ts";
import { pause, TIMEOUT_MS } from "./load/clients.ts";
import type { AcknowledgedEvent } from "./load/ledger.ts";

export const REPLICAS = ["coordinator-1", "coordinator-2", "coordinator-3"] as const;
const RECOVERY_MS = 60_000;

export interface Fault {
  readonly action: FaultAction;
  readonly delay_ms?: number;
  readonly drop_rate?: number;
}

export class ClusterController {
  readonly url: string;
  readonly client: Client;

  constructor(url: string) {
    this.url = url;
    this.client = createClient({ url, retry_for_ms: TIMEOUT_MS });
  }

  /** Resolves when every replica is healthy and a write could commit. */
  async ready(): Promise<void> {
    const isReady = async () => {
      const healths = await Promise.all(REPLICAS.map((name) => this.client.health(name)));
      if (healths.some(({ status }) => status !== "healthy")) throw new Error(JSON.stringify(healths));
      return this.client.ready();
    };
    await eventually("the cluster has recovered", isReady, RECOVERY_MS);
  }

  leader(): Promise<string> {
    const leader = async () => (await this.client.status()).current_leader ?? undefined;
    return eventually("the cluster has a leader", leader, RECOVERY_MS);
  }

  async fault(replica: string, fault: Fault): Promise<void> {
    const response = await fetch(`${this.url}/api/v1/faults/${replica}`, {
      method: "POST",
      body: JSON.stringify(fault),
    });
    if (!response.ok)
      throw new Error(`${fault.action} of ${replica}: ${response.status} ${await response.text()}`);
    await response.body?.cancel();
  }
}

/**
 * Measures the recovery time in milliseconds: from the failure at `since` until a request sent after the
 * failure is acknowledged. A reset takes effect slightly after it is requested, so for resets we return the
 * longest gap between acknowledgments instead.
 */
export async function recovery(
  kind: string,
  since: number,
  acknowledged: readonly AcknowledgedEvent[],
): Promise<number> {
  const deadline = since + RECOVERY_MS;
  const from = acknowledged.findLastIndex(({ at }) => at < since) + 1;
  if (kind === "reset") await pause(1500);
  for (;;) {
    const after = acknowledged
      .slice(from)
      .filter(({ sent_at }) => sent_at >= since)
      .map(({ at }) => at);
    const first = after.reduce((least, at) => Math.min(least, at), Number.POSITIVE_INFINITY);
    if (kind !== "reset" && first < deadline) return first - since;
    const gaps = after.toSorted((a, b) => a - b).map((at, index, all) => at - (all[index - 1] ?? since));
    if (kind === "reset" && gaps.length > 0) return Math.max(...gaps);
    if (performance.now() > deadline) return Number.POSITIVE_INFINITY;
    await pause(2);
  }
}

/** Returns the longest gap between consecutive acknowledgments after `since`, in milliseconds. */
export function longestGap(acknowledged: readonly AcknowledgedEvent[], since = 0): number {
  const times = acknowledged.map(({ at }) => at).filter((at) => at >= since);
  times.sort((a, b) => a - b);
  return times.reduce((most, at, nth) => Math.max(most, at - (times[nth - 1] ?? at)), 0);
}

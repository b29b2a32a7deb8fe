/**
 * Prints a line whenever a local cluster's leader or health changes.
 *
 * Constant polling would keep idle replicas in memory and fill the router's log. Instead, we read the overview
 * when a replica logs a relevant event, and then only until the cluster has settled.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Overview } from "../../src/api/overview.ts";
import { clusterFetch } from "../../src/client/node-fetch.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { ClusterChanges } from "./cluster-changes.ts";
import type { Logs } from "./logs.ts";

/** Matches the log lines that may signal a change. It excludes `raft: idle`, which our own requests can cause. */
const RELEVANT_LINE = / (fault|peers|raft): (?!idle)/;
const POLL_MS = 250;
/** The delay after a failed request, for example while the runtime restarts. */
const RETRY_MS = 2_000;
const REQUEST_TIMEOUT_MS = 10_000;

export async function fetchOverview(
  url: string,
  stopped: AbortSignal,
): Promise<Overview | "denied" | undefined> {
  try {
    const signal = AbortSignal.any([stopped, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);
    const response = await clusterFetch()(`${url}/api/v1/overview`, { signal });
    const body = await response.json();
    if (response.status === 401) return "denied";
    return response.ok ? (body as Overview) : undefined;
  } catch {
    return undefined;
  }
}

/** Reports the current leader and then each change, until `stopped` aborts. */
export function reportChanges(url: string, logs: Logs, terminal: Terminal, stopped: AbortSignal): void {
  const changes = new ClusterChanges(terminal.step);
  let isOutdated = false;
  let isPolling = false;

  async function poll(): Promise<void> {
    isOutdated = true;
    if (isPolling) return;
    isPolling = true;
    while (isOutdated && !stopped.aborted) {
      isOutdated = false;
      const overview = await fetchOverview(url, stopped);
      // Leave `isPolling` set, so that we never try again.
      if (overview === "denied")
        return terminal.step("tokens", "required, so changes of leader and health aren't shown here");
      if (overview === undefined || changes.update(overview, performance.now())) isOutdated = true;
      await sleep(overview === undefined ? RETRY_MS : POLL_MS, undefined, { ref: false });
    }
    isPolling = false;
  }

  logs.follow((line) => {
    if (RELEVANT_LINE.test(line)) void poll();
  });
  void poll();
}

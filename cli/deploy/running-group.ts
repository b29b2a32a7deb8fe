/** Queries and controls the running cluster during a rolling deployment. */
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { type Client, ClientError } from "../../src/client/index.ts";

const POLL_MS = 100;
/** Long enough for a restarted replica to load its tables, or for a moved one to download all the data. */
const WAIT_MS_MAX = 300_000;
/** These statuses mean that the token or its role is wrong. */
const REFUSED: ReadonlySet<number> = new Set([401, 403]);

const NO_LEADER = "no leader is responding";

function isLeaderView({ node_id, leader }: ClusterView): boolean {
  return node_id === leader;
}

/** Polls `check` until it reports no problem. On timeout, throws with the last problem that it reported. */
async function waitUntilOk(check: () => Promise<string | undefined>): Promise<void> {
  for (const deadline = Date.now() + WAIT_MS_MAX; ; await sleep(POLL_MS)) {
    let found: string | undefined;
    try {
      found = await check();
    } catch (error) {
      if (!(error instanceof ClientError) || REFUSED.has(error.status)) throw error;
      found = error.message;
    }
    if (found === undefined) return;
    if (Date.now() > deadline)
      throw new Problem(
        `The cluster did not become healthy within ${WAIT_MS_MAX / 60_000} minutes: ${found}. Fix that before you deploy again.`,
      );
  }
}

export class RunningGroup {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Waits for the leader's view of the cluster. Without a leader, any replica may respond, including a
   * non-member whose member list is empty.
   */
  async view(): Promise<ClusterView> {
    let view = await this.#client.cluster.get();
    if (isLeaderView(view)) return view;
    await waitUntilOk(async () => {
      view = await this.#client.cluster.get();
      return isLeaderView(view) ? undefined : NO_LEADER;
    });
    return view;
  }

  /**
   * Waits until every replica is healthy and caught up, so that it is safe to restart one.
   * @param deployment The deployment ID that each of `replicas` must be running.
   */
  async healthy(deployment?: string, replicas: readonly string[] = []): Promise<void> {
    await waitUntilOk(async () => {
      // Wake the cluster if it is idle. We can only tell whether the replicas can communicate while they are
      // active.
      await this.#client.tasks.list({ limit: 1 });
      const view = await this.#client.cluster.get();
      if (!isLeaderView(view)) return NO_LEADER;
      const { leader, commit_index, members } = view;
      for (const { node_id } of members) {
        const { status, reason, raft } = await this.#client.health(node_id);
        if (status !== "healthy") return `${node_id} is ${status}: ${String(reason ?? "no reason given")}`;
        if (raft.leader_id !== leader) return `${node_id} isn't following ${leader}`;
        if (Number(raft.applied_index) < Number(commit_index)) return `${node_id} has not caught up`;
        if (!replicas.includes(node_id)) continue;
        if ((await this.#client.status(node_id)).deployment !== deployment)
          return `${node_id} is still running the previous version`;
      }
      return undefined;
    });
  }

  async handOver(to: string): Promise<void> {
    await waitUntilOk(async () => {
      const { leader } = await this.#client.cluster.transferLeadership(to);
      return leader === to ? undefined : `the leader is ${leader} instead of ${to}`;
    });
  }

  /**
   * Replaces a replica with one of the same name at a new address. The old one remains a member until the new
   * one has caught up.
   */
  async move(nodeId: string, address: string): Promise<void> {
    await this.#client.cluster.add({ node_id: nodeId, address });
    await waitUntilOk(async () => {
      await this.#client.cluster.promote(nodeId);
      return undefined;
    });
  }
}
